package xds

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

// pollVersion polls a server for the service "web", and returns the version that the client has afterwards.
func pollVersion(t *testing.T, s *Server, version string) string {
	t.Helper()
	time.Sleep(10 * time.Millisecond)
	if w := post(s.ServeRESTv3, pollBody(version, "web")); w.Body.Len() > 0 {
		version, _ = pollResult(t, w)
	}
	return version
}

func TestServerLearnsOfACKsThatRESTClientsSendToAnotherServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := New(Options{}), New(Options{})
		defer a.close()
		defer b.close()
		isAckedAtA := func() bool {
			time.Sleep(10 * time.Millisecond)
			a.ledger.ApplyPollReports(b.ledger.PollReports(a.ledger.LaggingPollers(10), time.Now()), time.Now())
			return a.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostB)).Acked()
		}
		for _, s := range []*Server{a, b} {
			s.Update(settled(service("web", hostA, hostB, hostC)))
		}
		version := pollVersion(t, b, pollVersion(t, a, pollVersion(t, a, "")))
		for _, s := range []*Server{a, b} {
			s.Update(settled(service("web", hostA, hostC)))
		}
		version = pollVersion(t, b, version)
		if isAckedAtA() {
			t.Error("the removal counts as acknowledged although the client has only been sent it")
		}
		// The client never polls the first server again.
		pollVersion(t, b, pollVersion(t, b, version))
		if !isAckedAtA() || !a.ledger.Clients()[0].BehindSince().IsZero() || len(a.ledger.LaggingPollers(10)) > 0 {
			t.Errorf("the first server still waits for %+v", a.ledger.Clients())
		}
	})
}

func TestClientStopsCountingAsNACKingOnceItAcceptsAnUpdate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithoutDepartures(Options{})
		s.Update(settled(service("web", hostA)))
		version := pollVersion(t, s, "")
		s.Update(settled(service("web", hostA, hostB)))
		post(s.ServeRESTv3, fmt.Sprintf(
			`{"version_info":%q,"node":{"id":"envoy-1"},"resource_names":["web"],"error_detail":{"message":"no"}}`, version))
		if n := s.ledger.Count().NACKing; n != 1 {
			t.Errorf("%d clients count as NACKing after a NACK, want 1", n)
		}
		version = pollVersion(t, s, pollVersion(t, s, version))
		s.Update(settled(service("web", hostB)))
		pollVersion(t, s, version)
		if n := s.ledger.Count().NACKing; n != 0 {
			t.Errorf("%d clients count as NACKing after an ACK, with the next update in flight, want 0", n)
		}
	})
}
