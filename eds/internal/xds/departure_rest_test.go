package xds

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// poll requests the service web over REST and compares the response with want, where "" means not modified. It returns
// the version that the client has afterwards.
func (s *Server) poll(t *testing.T, version, want string) string {
	t.Helper()
	w := post(s.ServeRESTv3, pollBody(version, "web"))
	got := ""
	if w.Code == http.StatusOK {
		version, got = pollResult(t, w)
	}
	if got != want {
		t.Fatalf("the answer is %q, want %q", got, want)
	}
	return version
}

// pollResult returns the response to a poll.
func pollResult(t *testing.T, w *httptest.ResponseRecorder) (version, lines string) {
	t.Helper()
	r := reply{hosts: map[string][]string{}}
	version, clas := decodeV3(t, w)
	for _, cla := range clas {
		r.addAssignment(cla)
	}
	return version, strings.Join(r.lines(), "; ")
}

// withPoller runs a test in virtual time, just after hostA was removed from the service web. The test receives the
// version that a poller got before the removal.
func withPoller(t *testing.T, test func(t *testing.T, s *Server, version string)) {
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{})
		s.Update(settled(service("web", hostA, hostB)))
		version := s.poll(t, "", "web: "+hostA+", "+hostB)
		s.Update(settled(service("web", hostB)))
		test(t, s, version)
	})
}

func TestInfrequentRESTClientStillReceivesARemovedEndpointAsUnhealthyFirst(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		s.expectAssignment(t, "with only a poller", hostB)
		time.Sleep(departureRetention / 2)
		version = s.poll(t, version, "web: "+hostA+" leaves, "+hostB)
		version = s.poll(t, version, "web: "+hostB)
		s.poll(t, version, "")
	})
}

func TestRESTClientReceivesARemovedEndpointAsUnhealthyUntilRetentionExpires(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		for range 3 {
			s.poll(t, version, "web: "+hostA+" leaves, "+hostB)
		}
		time.Sleep(departureRetention + 2*resources.DefaultDepartureTimeout)
		s.poll(t, version, "web: "+hostB)
	})
}

func TestRESTClientReceivesEndpointAdditionsAndRemovalsInOneResponse(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		s.Update(settled(service("web", hostB, hostC)))
		version = s.poll(t, version, "web: "+hostA+" leaves, "+hostB+", "+hostC)
		s.Update(settled(service("web", hostC)))
		version = s.poll(t, version, "web: "+hostB+" leaves, "+hostC)
		s.poll(t, version, "web: "+hostC)
	})
}

func TestReregisteredEndpointIsSentToRESTClientsAsHealthy(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		s.Update(settled(service("web", hostA, hostB, hostC)))
		version = s.poll(t, version, "web: "+hostA+", "+hostB+", "+hostC)
		s.poll(t, version, "")
	})
}

func TestRESTClientReceivesTheEndpointsOfARemovedServiceAsUnhealthyFirst(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		s.Update(settled())
		s.Update(settled())
		version = s.poll(t, version, "web: "+hostA+" leaves, "+hostB+" leaves")
		version = s.poll(t, version, "web:")
		s.poll(t, version, "")
	})
}

func TestNewRESTClientDoesNotReceiveRemovedEndpoints(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, _ string) {
		s.poll(t, "", "web: "+hostB)
	})
}

// This server does not know the poller's version, which may predate the removal.
func TestRESTClientWithAnUnknownVersionReceivesARemovedEndpointAsUnhealthy(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, _ string) {
		version := s.poll(t, "0123456789abcdef", "web: "+hostA+" leaves, "+hostB)
		s.poll(t, version, "web: "+hostB)
	})
}

func TestStalledClientDoesNotDelayEndpointRemovalForRESTClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA, hostB)))
		version := s.poll(t, "", "web: "+hostA+", "+hostB)
		s.Update(settled(service("web", hostB)))
		version = s.poll(t, version, "web: "+hostA+" leaves, "+hostB)
		version = s.poll(t, version, "web: "+hostB)
		s.expectAssignment(t, "for other clients", hostA+" leaves, "+hostB)
		time.Sleep(resources.DefaultDepartureTimeout)
		s.expectAssignment(t, "after a second", hostB)
		s.poll(t, version, "")
	})
}

func TestRESTClientDoesNotDelayEndpointRemovalForStreamingClients(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		s.poll(t, "", "web: "+hostA+", "+hostB)
		c := open()
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.Update(settled(service("web", hostB)))
		c.ack(next(t, c, "2", "web: "+hostA+" leaves, "+hostB))
		next(t, c, "3", "web: "+hostB)
	})
}

func TestRepeatedRESTPollDoesNotSignalANewACK(t *testing.T) {
	withPoller(t, func(t *testing.T, s *Server, version string) {
		signaled := func() bool {
			select {
			case <-s.ledger.Progressed():
				return true
			default:
				return false
			}
		}
		signaled() // This discards earlier signals.
		version = s.poll(t, version, "web: "+hostA+" leaves, "+hostB)
		signaled()
		version = s.poll(t, version, "web: "+hostB)
		if !signaled() {
			t.Error("a poll that acknowledges a version did not signal progress")
		}
		s.poll(t, version, "")
		signaled()
		if s.poll(t, version, ""); signaled() {
			t.Error("a repeated poll signaled progress, want no signal")
		}
		s.Update(settled(service("web", hostB), service("other", hostA)))
		signaled()
		if s.poll(t, version, ""); signaled() {
			t.Error("a repeated poll signaled progress after another service changed, want no signal")
		}
	})
}
