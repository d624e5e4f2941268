package resources

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// newWithStalledClient returns a server with one client that subscribes to web and never sends an ACK.
func newWithStalledClient() *server {
	s := start(DefaultDepartureTimeout)
	c, _ := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
	c.Acks.Subscribe([]string{"web"})
	return s
}

// expectAssignment compares the assignment of web with want.
func (s *server) expectAssignment(t *testing.T, when, want string) {
	t.Helper()
	synctest.Wait()
	if got := s.lines("web"); got != want {
		t.Errorf("%s: the assignment is %q, want %q", when, got, want)
	}
}

func TestDeregisteredEndpointIsRemovedAfterOneSecondIfNoACKArrives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		time.Sleep(DefaultDepartureTimeout / 2)
		s.Update(settled(service("web"))) // The second removal has its own timeout.
		time.Sleep(DefaultDepartureTimeout/2 - time.Millisecond)
		s.expectAssignment(t, "before a second is over", hostA+" leaves, "+hostB+" leaves")
		time.Sleep(time.Millisecond)
		s.expectAssignment(t, "after a second", hostB+" leaves")
		time.Sleep(DefaultDepartureTimeout / 2)
		s.expectAssignment(t, "after both timeouts", "")
	})
}

func TestLaterEndpointRemovalDoesNotDelayAnEarlierRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(DefaultDepartureTimeout)
		c, _ := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
		c.Acks.Subscribe([]string{"web"})
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		told, _ := s.cache.Lookup([]string{"web"}, "", Variant{}, Audience{})
		s.Update(settled(service("web")))
		c.Acks.RecordSent(told.LedgerEntry("1"), true)
		c.Acks.Ack("1")
		s.CheckDeparturesSoon()
		time.Sleep(ackDebounce)
		s.expectAssignment(t, "after the ACK of the first removal", hostB+" leaves")
	})
}

func TestRemovedServiceIsForgottenAfterTheRetentionPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA)))
		s.Update(settled())
		s.Update(settled())
		s.expectAssignment(t, "at once", hostA+" leaves")
		time.Sleep(DefaultDepartureTimeout)
		s.expectAssignment(t, "after a second", "")
		time.Sleep(departureRetention + time.Nanosecond)
		s.Update(settled())
		if len(s.services) != 0 || len(s.leaving) != 0 {
			t.Errorf("%d services are kept, %d with leaving endpoints, want none", len(s.services), len(s.leaving))
		}
	})
}

func TestRecreatingAServiceDoesNotCancelTheRemovalOfItsOldEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled())
		s.Update(settled(service("web", hostB)))
		s.expectAssignment(t, "at once", hostA+" leaves, "+hostB)
		s.Update(settled(service("web", hostB, hostC)))
		s.expectAssignment(t, "after another change", hostA+" leaves, "+hostB+", "+hostC)
		time.Sleep(DefaultDepartureTimeout)
		s.expectAssignment(t, "after a second", hostB+", "+hostC)
	})
}

func TestEndpointIsRemovedAtOnceWithoutSubscribers(t *testing.T) {
	s := start(DefaultDepartureTimeout)
	s.Update(settled(service("web", hostA, hostB)))
	s.Update(settled(service("web", hostB)))
	if got := s.lines("web"); got != hostB {
		t.Errorf("the assignment is %q, want %q", got, hostB)
	}
}

func TestEndpointRemovedBeforeGossipSettlesIsNotSentAsUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(unsettled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		s.expectAssignment(t, "at once", hostB)
	})
}

func TestPendingEndpointRemovalsStopWhenThePublisherIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		s.CheckDeparturesSoon()
		s.Close()
		s.Update(settled(service("web")))
		time.Sleep(2 * DefaultDepartureTimeout)
		s.expectAssignment(t, "after Close", hostA+" leaves, "+hostB+" leaves")
	})
}
