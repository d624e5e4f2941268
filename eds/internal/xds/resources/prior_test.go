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

const priorsTest = 10 * time.Second

// five is a service of n of its five endpoints.
func five(n int) registry.Service {
	s := registry.Service{Name: "web"}
	for i := range n {
		s.Endpoints = append(s.Endpoints, host(fmt.Sprintf("10.0.0.%d:80", i+1)))
	}
	return s
}

// versionOfFive returns the version of five(n).
func versionOfFive(n int) string {
	return assignment.New("web", assignment.WrapEndpoints(five(n).Endpoints), nil).Version()
}

// withNewServer runs a test in virtual time, with a server that has just started.
func withNewServer(t *testing.T, f func(s *server, log *bytes.Buffer)) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		s := startWithPriors(0, priorsTest, slog.New(slog.NewTextHandler(&log, nil)))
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

// priorsIn are the ways in which a stream says what it has of "web".
var priorsIn = map[string]func(version string) WatchRequest{
	"state of the world": func(v string) WatchRequest { return WatchRequest{MustRespond: true, Prior: v} },
	"delta": func(v string) WatchRequest {
		return WatchRequest{InitialIsPrior: true, Initial: map[string]string{"web": v}}
	},
}

func TestClientWithMoreEndpointsIsNotAnsweredUntilAsManyAreKnown(t *testing.T) {
	for name, prior := range priorsIn {
		t.Run(name, func(t *testing.T) {
			withNewServer(t, func(s *server, _ *bytes.Buffer) {
				s.Update(settled())
				answers := connectWithPrior(s, prior(versionOfFive(5)), "web")
				for n := range 5 {
					s.Update(settled(five(n)))
					time.Sleep(time.Second)
					if answers.Load() != 0 {
						t.Fatalf("answered with %d of 5 endpoints", n)
					}
				}
				more := five(5)
				more.Endpoints[0].Weight = 7 // else there is nothing to send over delta
				s.Update(settled(more))
				time.Sleep(2 * reviewInterval)
				if answers.Load() != 1 {
					t.Errorf("answered %d times once all are known, want once", answers.Load())
				}
			})
		})
	}
}

func TestPriorEndsTenSecondsAfterTheStart(t *testing.T) {
	for name, prior := range priorsIn {
		for _, version := range []string{versionOfFive(5), "1-999999999-0123456789abcdef", "0123456789abcdef", "of another server"} {
			t.Run(name+" "+version, func(t *testing.T) {
				withNewServer(t, func(s *server, log *bytes.Buffer) {
					s.Update(settled(five(2)))
					time.Sleep(4 * time.Second)
					first := connectWithPrior(s, prior(version), "web")
					time.Sleep(5900 * time.Millisecond)
					again := connectWithPrior(s, prior(version), "web") // its stream broke
					synctest.Wait()
					if first.Load()+again.Load() != 0 {
						t.Error("answered too early")
					}
					time.Sleep(200 * time.Millisecond)
					late := connectWithPrior(s, prior(version), "web")
					synctest.Wait()
					if first.Load() != 1 || again.Load() != 1 || late.Load() != 1 {
						t.Errorf("answered %d, %d and %d times, want each once", first.Load(), again.Load(), late.Load())
					}
					if !strings.Contains(log.String(), "level=WARN") || !strings.Contains(log.String(), "services=web") || !strings.Contains(log.String(), "now=2 ") {
						t.Errorf("no warning with the counts:\n%s", log)
					}
				})
			})
		}
	}
}

func TestClientIsAnsweredAtOnce(t *testing.T) {
	fewer := five(5)
	fewer.Endpoints[4].Served, fewer.Endpoints[4].State = false, registry.StateDead
	left := five(4)
	left.Departed = []*registry.Endpoint{{State: registry.StateLeft}}
	for _, tt := range []struct {
		name    string
		version string
		known   registry.Service
	}{
		{"that holds nothing", "", five(2)},
		{"that holds as much", versionOfFive(2), five(2)},
		{"that holds less", versionOfFive(1), five(2)},
		{"that holds the same by an older version", "0123456789abcdef", registry.Service{}},
		{"that holds one that is proven dead", versionOfFive(5), fewer},
		{"that holds one that has left", versionOfFive(5), left},
		{"that an operator's pin decides about", versionOfFive(5), registry.Service{Name: "web", Mode: "pin", Endpoints: five(1).Endpoints}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withNewServer(t, func(s *server, _ *bytes.Buffer) {
				if tt.known.Name == "" {
					tt.known = five(2)
					_, tt.version, _ = assignment.ParseVersion(versionOfFive(2))
				}
				s.Update(settled(tt.known))
				answers := connectWithPrior(s, priorsIn["state of the world"](tt.version), "web")
				synctest.Wait()
				if answers.Load() != 1 {
					t.Errorf("answered %d times, want once", answers.Load())
				}
			})
		})
	}
}

// The version that a stream came with does not cover the names that it adds later.
func TestNamesAddedLaterAreNotPartOfAPrior(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		w, _, notify, answers := countingWatcher(false, "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}, MustRespond: true, Prior: versionOfFive(5)}, notify)
		other := five(5)
		other.Name = "other"
		w.Names = NamesOf([]string{"other", "web"})
		s.cache.Watch(w, WatchRequest{Add: []string{"other"}}, notify) // before gossip has settled
		s.Update(settled(five(1), other))
		time.Sleep(time.Second)
		synctest.Wait()
		if *answers != 0 {
			t.Fatal("answered with 1 of the 5 endpoints that it holds of web")
		}
		s.Update(settled(five(5), other))
		time.Sleep(2 * reviewInterval)
		synctest.Wait()
		if *answers != 1 {
			t.Errorf("answered %d times once all are known, want once", *answers)
		}
	})
}

// A client that unsubscribed from a service and subscribes again has nothing of it.
func TestServiceThatIsSubscribedAgainIsSentAgain(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		w, _, notify, answers := countingWatcher(false, "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}, InitialIsPrior: true, Initial: map[string]string{"web": versionOfFive(5)}}, notify)
		s.cache.Watch(w, WatchRequest{Remove: []string{"web"}}, notify)
		s.cache.Watch(w, WatchRequest{Add: []string{"web"}}, notify)
		s.Update(settled(five(5)))
		synctest.Wait()
		if *answers != 1 {
			t.Errorf("answered %d times, want once", *answers)
		}
	})
}

func TestDeltaClientIsAnsweredAboutItsOtherServices(t *testing.T) {
	withNewServer(t, func(s *server, _ *bytes.Buffer) {
		other := five(1)
		other.Name = "other"
		s.Update(settled(other))
		w, _, notify, answers := countingWatcher(false, "other", "web")
		s.cache.Watch(w, WatchRequest{Add: []string{"other", "web"}, InitialIsPrior: true, Initial: map[string]string{"web": versionOfFive(5)}}, notify)
		if *answers != 1 {
			t.Fatal("not answered about a service that it holds nothing of")
		}
		if p := s.cache.Collect(w, false); len(p.Assignments) != 1 || p.Assignments[0].Name != "other" {
			t.Errorf("answered with %v", p.Assignments)
		}
		s.cache.Watch(w, WatchRequest{}, notify)
		more := five(5)
		more.Endpoints[0].Weight = 7
		s.Update(settled(more, other))
		time.Sleep(2 * reviewInterval)
		synctest.Wait()
		if p := s.cache.Collect(w, false); *answers != 2 || len(p.Assignments) != 1 || p.Assignments[0].Name != "web" {
			t.Errorf("answered %d times, at last with %v", *answers, p.Assignments)
		}
	})
}
