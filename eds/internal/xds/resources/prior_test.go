package resources

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
)

const startupPeriod = 10 * time.Second

// webService returns the service web with n endpoints. The complete service has five in these tests.
func webService(n int) registry.Service {
	s := registry.Service{Name: "web"}
	for i := range n {
		s.Endpoints = append(s.Endpoints, host(fmt.Sprintf("10.0.0.%d:80", i+1)))
	}
	return s
}

// webVersion returns the version of webService(n).
func webVersion(n int) string {
	return assignment.New("web", assignment.WrapEndpoints(webService(n).Endpoints), nil).Version()
}

// withNewServer runs a test in virtual time, with a server that has just started.
func withNewServer(t *testing.T, f func(s *server, log *bytes.Buffer)) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s := startWithPriors(0, startupPeriod, slog.New(slog.NewTextHandler(&log, nil)))
		defer s.Close()
		f(s, &log)
	})
}

// connectWithPrior opens a stream with a prior, and counts its responses.
func connectWithPrior(s *server, ch WatchRequest, names ...string) *atomic.Int32 {
	w, _, _, _ := countingWatcher(false, names...)
	n := new(atomic.Int32)
	ch.Add = names
	s.cache.Watch(w, ch, func() { n.Add(1) })
	return n
}

// priorRequests builds, for each protocol, the request in which a client reports its version of web.
var priorRequests = map[string]func(version string) WatchRequest{
	"state of the world": func(v string) WatchRequest { return WatchRequest{MustRespond: true, Prior: v} },
	"delta": func(v string) WatchRequest {
		return WatchRequest{InitialIsPrior: true, Initial: map[string]string{"web": v}}
	},
}

func TestJustStartedServerDoesNotRespondWhileItKnowsFewerEndpointsThanTheClient(t *testing.T) {
	for name, prior := range priorRequests {
		t.Run(name, func(t *testing.T) {
			withNewServer(t, func(s *server, _ *bytes.Buffer) {
				s.Update(settled())
				answers := connectWithPrior(s, prior(webVersion(5)), "web")
				for n := range 5 {
					s.Update(settled(webService(n)))
					time.Sleep(time.Second)
					if answers.Load() != 0 {
						t.Fatalf("the server responded with %d of 5 endpoints, want no response", n)
					}
				}
				more := webService(5)
				more.Endpoints[0].Weight = 7 // Without a change, there is nothing to send over delta.
				s.Update(settled(more))
				time.Sleep(2 * reviewInterval)
				if answers.Load() != 1 {
					t.Errorf("got %d responses once all endpoints are known, want 1", answers.Load())
				}
			})
		})
	}
}

func TestServerStopsWithholdingEndpointsTenSecondsAfterStartup(t *testing.T) {
	for name, prior := range priorRequests {
		for _, version := range []string{webVersion(5), "1-999999999-0123456789abcdef", "0123456789abcdef", "of another server"} {
			t.Run(name+" "+version, func(t *testing.T) {
				withNewServer(t, func(s *server, log *bytes.Buffer) {
					s.Update(settled(webService(2)))
					time.Sleep(4 * time.Second)
					first := connectWithPrior(s, prior(version), "web")
					time.Sleep(5900 * time.Millisecond)
					again := connectWithPrior(s, prior(version), "web") // Reconnecting does not extend the deadline.
					synctest.Wait()
					if first.Load()+again.Load() != 0 {
						t.Error("got a response before the deadline, want none")
					}
					time.Sleep(200 * time.Millisecond)
					late := connectWithPrior(s, prior(version), "web")
					synctest.Wait()
					if first.Load() != 1 || again.Load() != 1 || late.Load() != 1 {
						t.Errorf("answered %d, %d and %d times, want each once", first.Load(), again.Load(), late.Load())
					}
					if !strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), "services=web") || !strings.Contains(log.String(), "now=2 ") {
						t.Errorf("the log has no warning with the endpoint counts:\n%s", log)
					}
				})
			})
		}
	}
}

// Endpoints that died or left count as known. A service that an operator has pinned is also sent at once.
func TestJustStartedServerRespondsAtOnceIfItKnowsAsManyEndpointsAsTheClient(t *testing.T) {
	fewer := webService(5)
	fewer.Endpoints[4].Served, fewer.Endpoints[4].State = false, registry.StateDead
	left := webService(4)
	left.Departed = []*registry.Endpoint{{State: registry.StateLeft}}
	for _, tt := range []struct {
		name    string
		version string
		known   registry.Service
	}{
		{"client has no version", "", webService(2)},
		{"client has as many endpoints", webVersion(2), webService(2)},
		{"client has fewer endpoints", webVersion(1), webService(2)},
		{"client has an endpoint that is known to be dead", webVersion(5), fewer},
		{"client has an endpoint that has left", webVersion(5), left},
		{"an operator has pinned the service", webVersion(5), registry.Service{Name: "web", Mode: "pin", Endpoints: webService(1).Endpoints}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withNewServer(t, func(s *server, _ *bytes.Buffer) {
				s.Update(settled(tt.known))
				answers := connectWithPrior(s, priorRequests["state of the world"](tt.version), "web")
				synctest.Wait()
				if answers.Load() != 1 {
					t.Errorf("answered %d times, want once", answers.Load())
				}
			})
		})
	}
}

// The version that a stream came with does not cover the names that it adds later.
func TestAddingASubscriptionAtStartupDoesNotPushAPartialEndpointList(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		w, _, notify, answers := countingWatcher(false, "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}, MustRespond: true, Prior: webVersion(5)}, notify)
		other := webService(5)
		other.Name = "other"
		w.Names = NamesOf([]string{"other", "web"})
		s.cache.Watch(w, WatchRequest{Add: []string{"other"}}, notify) // Gossip has not settled yet.
		s.Update(settled(webService(1), other))
		time.Sleep(time.Second)
		synctest.Wait()
		if *answers != 0 {
			t.Fatal("the server responded with 1 of the client's 5 endpoints of web, want no response")
		}
		s.Update(settled(webService(5), other))
		time.Sleep(2 * reviewInterval)
		synctest.Wait()
		if *answers != 1 {
			t.Errorf("got %d responses once all endpoints are known, want 1", *answers)
		}
	})
}

// A client drops a service's endpoints when it unsubscribes, so its initial version no longer applies.
func TestServiceIsResentWhenAClientResubscribes(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		w, _, notify, answers := countingWatcher(false, "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}, InitialIsPrior: true, Initial: map[string]string{"web": webVersion(5)}}, notify)
		s.cache.Watch(w, WatchRequest{Remove: []string{"web"}}, notify)
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}}, notify)
		s.Update(settled(webService(5)))
		synctest.Wait()
		if *answers != 1 {
			t.Errorf("answered %d times, want once", *answers)
		}
	})
}

func TestWaitingForOneServiceAtStartupDoesNotDelayOtherServicesOnDeltaStreams(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		other := webService(1)
		other.Name = "other"
		s.Update(settled(other))
		w, _, notify, answers := countingWatcher(false, "other", "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"other", "web"}, InitialIsPrior: true, Initial: map[string]string{"web": webVersion(5)}}, notify)
		if *answers != 1 {
			t.Fatal("got no response for a service that is new to the client, want one")
		}
		if p := s.cache.Collect(w, false); len(p.Assignments) != 1 || p.Assignments[0].Name != "other" {
			t.Errorf("the response has %v, want only the service other", p.Assignments)
		}
		s.cache.Watch(w, WatchRequest{}, notify)
		more := webService(5)
		more.Endpoints[0].Weight = 7
		s.Update(settled(more, other))
		time.Sleep(2 * reviewInterval)
		synctest.Wait()
		if p := s.cache.Collect(w, false); *answers != 2 || len(p.Assignments) != 1 || p.Assignments[0].Name != "web" {
			t.Errorf("got %d responses, the last with %v, want 2, the last with only web", *answers, p.Assignments)
		}
	})
}
