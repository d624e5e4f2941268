package xds

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// pendingPoll is a poll in progress.
type pendingPoll struct {
	leave    context.CancelFunc // Disconnects the client.
	answered chan struct{}      // Closed when the handler returns.
	recorder *httptest.ResponseRecorder
}

// startPoll starts a poll from a client with the given timeout.
func startPoll(s *Server, expected, body string) *pendingPoll {
	return startPollFrom("127.0.0.1:5000", s, expected, body)
}

func startPollFrom(address string, s *Server, expected, body string) *pendingPoll {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.RemoteAddr = address
	if expected != "" {
		r.Header.Set("x-envoy-expected-rq-timeout-ms", expected)
	}
	ctx, leave := context.WithCancel(r.Context())
	a := &pendingPoll{leave: leave, answered: make(chan struct{}), recorder: httptest.NewRecorder()}
	go func() {
		defer close(a.answered)
		defer leave()
		s.ServeRESTv3(a.recorder, r.WithContext(ctx))
	}()
	return a
}

// isPending reports whether the poll is still unanswered once all goroutines are blocked.
func (a *pendingPoll) isPending() bool {
	synctest.Wait()
	select {
	case <-a.answered:
		return false
	default:
		return true
	}
}

// awaitResult waits for the response, and returns its status and delay, such as "304 after 5s" or "200 at once".
func (a *pendingPoll) awaitResult() string {
	began := time.Now()
	<-a.answered
	at := "at once"
	if took := time.Since(began); took > 0 {
		at = "after " + took.String()
	}
	return fmt.Sprint(a.recorder.Code, " ", at)
}

func (s *Server) expectNoLongPolls(t *testing.T) {
	t.Helper()
	synctest.Wait()
	if _, interests := s.cache.Size(); interests > 0 || s.ledger.LongPolls() > 0 {
		t.Errorf("%d subscriptions and %d long polls remain, want none", interests, s.ledger.LongPolls())
	}
}

// blockingHandler is a log handler that blocks a woken long poll while mu is locked, before the poll reads the cache
// again.
type blockingHandler struct {
	slog.Handler
	mu sync.Mutex
}

func (*blockingHandler) Enabled(context.Context, slog.Level) bool { return true }

func (g *blockingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Message == "long poll ended" {
		g.mu.Lock()
		defer g.mu.Unlock()
	}
	return g.Handler.Handle(ctx, r)
}

// withLongPollServer runs a test in virtual time, with a server that serves web and the current version of that
// service.
func withLongPollServer(t *testing.T, opts Options, test func(t *testing.T, s *Server, version string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		if opts.Logger == nil {
			opts.Logger = slog.New(slog.DiscardHandler)
		}
		opts.Logger = slog.New(&blockingHandler{Handler: opts.Logger.Handler()})
		s := newWithoutDepartures(opts)
		s.Update(settled(service("web", hostA), service("other", hostA)))
		version, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web")))
		test(t, s, version)
		time.Sleep(MaxLongPoll) // No long poll lasts longer than this.
		s.expectNoLongPolls(t)
	})
}

// publishAtOnce publishes all the given states before a pending long poll can read any of them.
func (s *Server) publishAtOnce(web ...registry.Service) {
	g := s.logger.Handler().(*blockingHandler)
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, sv := range web {
		s.Update(settled(service("other", hostB), sv))
	}
}

func TestPendingLongPollReturnsWhenItsServiceChanges(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		a := startPoll(s, "1000", pollBody(version, "web"))
		if !a.isPending() {
			t.Fatal("the poll returned at once, want it to wait")
		}
		s.Update(settled(service("web", hostA), service("other", hostB)))
		if !a.isPending() {
			t.Fatal("the poll returned when another service changed, want it to wait")
		}
		time.Sleep(499 * time.Millisecond)
		s.publishAtOnce(service("web", hostB), service("web", hostB, hostC))
		if got := a.awaitResult(); got != "200 at once" {
			t.Error(got)
		}
		held, got := pollResult(t, a.recorder)
		if got != "web: "+hostB+", "+hostC {
			t.Errorf("the poll returned %q, want the result of the latest update", got)
		}
		if got := ackStatusOfHostA(s); got != "out 0/1" {
			t.Errorf("before the next poll, the ACK status is %q, want out 0/1", got)
		}
		if !startPoll(s, "1000", pollBody(held, "web")).isPending() {
			t.Error("a poll with the current version returned at once, want it to wait")
		}
		if got := ackStatusOfHostA(s); got != "out 1/1" {
			t.Errorf("during a long poll with the new version, the ACK status is %q, want out 1/1", got)
		}
	})
}

func TestPendingLongPollReturnsBeforeTheClientTimesOut(t *testing.T) {
	for expected, want := range map[string]string{
		"1000": "304 after 500ms", "100": "304 after 50ms", "2001": "304 after 1s", "5000": "304 after 4s", "6000": "304 after 5s", "15000": "304 after 5s", "9223372036854775807": "304 after 5s",
		"": "304 at once", "99": "304 at once", "0": "304 at once", "-1000": "304 at once", "1000.5": "304 at once", "1s": "304 at once",
		" ": "304 at once", "0x1000": "304 at once", "9223372036854775808": "304 at once",
	} {
		t.Run(expected, func(t *testing.T) {
			withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
				if got := startPoll(s, expected, pollBody(version, "web")).awaitResult(); got != want {
					t.Errorf("the poll got %s, want %s", got, want)
				}
			})
		})
	}
}

func TestNearlySimultaneousLongPollsTimeOutTogether(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		first := startPoll(s, "1000", pollBody(version, "web"))
		time.Sleep(wakeupGranularity - time.Nanosecond)
		second := startPoll(s, "1000", pollBody(version, "web"))
		began := time.Now()
		<-second.answered
		if first.isPending() || time.Since(began) != 500*time.Millisecond-wakeupGranularity+time.Nanosecond {
			t.Errorf("the second poll returned after %s (first still pending: %t), want both at the first deadline",
				time.Since(began), first.isPending())
		}
	})
}

// Before gossip has settled, every poll gets a 503 at once.
func TestRESTPollReturnsAtOnceUnlessItCarriesTheCurrentVersionOfOneService(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		both, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web", "other")))
		for body, want := range map[string]string{
			pollBody("", "web"):            "200 at once",
			pollBody("older", "web"):       "200 at once",
			pollBody(both, "other", "web"): "304 at once",
			pollBody(version, "*"):         "400 at once",
		} {
			if got := startPoll(s, "1000", body).awaitResult(); got != want {
				t.Errorf("%s: %s, want %s", body, got, want)
			}
		}
		s.Update(unsettled(service("web", hostA)))
		for _, version := range []string{"", version} {
			if got := startPoll(s, "1000", pollBody(version, "web")).awaitResult(); got != "503 at once" {
				t.Errorf("before gossip has settled, the poll got %s, want 503 at once", got)
			}
		}
	})
}

func TestEachLongPollIsLoggedOnce(t *testing.T) {
	var log lines
	withLongPollServer(t, Options{Logger: log.logger()}, func(t *testing.T, s *Server, version string) {
		a := startPoll(s, "1000", pollBody(version, "web"))
		synctest.Wait()
		s.Update(settled(service("web", hostB)))
		a.awaitResult()
		if got := log.with("says=poll", "version="+version); len(got) != 1 {
			t.Errorf("logged %q, want one line", got)
		}
	})
}

// The service has no endpoint, and the client knows that.
func TestPollForAnEmptyServiceWaitsForTheFirstEndpoint(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, _ string) {
		version, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "new")))
		a := startPoll(s, "1000", pollBody(version, "new"))
		if !a.isPending() {
			t.Error("the poll returned at once, want it to wait")
		}
		s.Update(settled(service("new", hostA)))
		if got := a.awaitResult(); got != "200 at once" {
			t.Error(got)
		}
	})
}

func TestPendingLongPollIsReleasedWhenTheClientDisconnects(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		a := startPoll(s, "10000", pollBody(version, "web"))
		if !a.isPending() {
			t.Fatal("the poll returned at once, want it to wait")
		}
		a.leave()
		if a.isPending() {
			t.Fatal("the poll is still pending after the client disconnected")
		}
		s.expectNoLongPolls(t)
	})
}

func TestPendingLongPollsReturnWhenTheServerStops(t *testing.T) {
	for name, end := range map[string]func(*Server){"HTTP": (*Server).EndLongPolls, "gRPC": (*Server).close} {
		t.Run(name, func(t *testing.T) {
			withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
				a := startPoll(s, "10000", pollBody(version, "web"))
				if !a.isPending() {
					t.Fatal("the poll returned at once, want it to wait")
				}
				end(s)
				end(s)
				for range 2 {
					if got := a.awaitResult(); got != "304 at once" {
						t.Error(got)
					}
					a = startPoll(s, "10000", pollBody(version, "web")) // New polls no longer wait either.
				}
			})
		})
	}
}

// http.Server.Shutdown waits for all active requests, including long polls.
func TestShutdownDoesNotWaitForLongPolls(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA)))
	version, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web")))
	server := httptest.NewServer(http.HandlerFunc(s.ServeRESTv3))
	defer server.Close()
	server.Config.RegisterOnShutdown(s.EndLongPolls)
	status := make(chan int, 1)
	go func() {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL, strings.NewReader(pollBody(version, "web")))
		req.Header.Set(timeoutHeader, "10000")
		resp, err := server.Client().Do(req)
		if err != nil {
			status <- 0
			return
		}
		_ = resp.Body.Close()
		status <- resp.StatusCode
	}()
	s.awaitLongPolls(t, 1)
	began := time.Now()
	must(t, server.Config.Shutdown(t.Context()))
	if took := time.Since(began); took > MaxLongPoll/2 {
		t.Errorf("Shutdown took %s, want at most half of MaxLongPoll", took)
	}
	if got := <-status; got != http.StatusNotModified {
		t.Errorf("the poll got status %d, want 304", got)
	}
}

// awaitLongPolls waits until exactly n long polls are pending.
func (s *Server) awaitLongPolls(t *testing.T, n int) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); s.ledger.LongPolls() != n; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("%d long polls are pending, want %d", s.ledger.LongPolls(), n)
		}
	}
}

func TestPendingLongPollReturnsNotModifiedWhenAChangeIsReverted(t *testing.T) {
	withLongPollServer(t, Options{}, func(t *testing.T, s *Server, version string) {
		a := startPoll(s, "1000", pollBody(version, "web"))
		synctest.Wait()
		s.publishAtOnce(service("web", hostB), service("web", hostA))
		if got := a.awaitResult(); got != "304 at once" {
			t.Error(got)
		}
	})
}

func TestPendingLongPollReceivesADeregisteredEndpointAsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		s.Update(settled(service("web", hostA, hostB)))
		version := s.poll(t, "", "web: "+hostA+", "+hostB)
		a := startPoll(s, "1000", pollBody(version, "web"))
		synctest.Wait()
		s.Update(settled(service("web", hostB)))
		if got := a.awaitResult(); got != "200 at once" {
			t.Fatal(got)
		}
		version, got := pollResult(t, a.recorder)
		if got != "web: "+hostA+" leaves, "+hostB {
			t.Errorf("the poll returned %q, want the result of the latest update", got)
		}
		s.poll(t, version, "web: "+hostB)
	})
}
