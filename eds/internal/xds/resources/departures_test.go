package resources

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// silent is a server with one client that asked for web and acknowledges nothing.
func silent() *server {
	s := start(DefaultDepartureTimeout)
	c, _ := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
	c.Acks.Subscribe([]string{"web"})
	return s
}

// assigns compares the assignment of web with want.
func (s *server) assigns(t *testing.T, when, want string) {
	t.Helper()
	synctest.Wait()
	if got := s.lines("web"); got != want {
		t.Errorf("%s: the assignment is %q, want %q", when, got, want)
	}
}

func TestUnacknowledgedDepartureTakesOneSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silent()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		time.Sleep(DefaultDepartureTimeout / 2)
		s.Update(settled(service("web"))) // the second one has a second of its own
		time.Sleep(DefaultDepartureTimeout/2 - time.Millisecond)
		s.assigns(t, "before a second is over", hostA+" leaves, "+hostB+" leaves")
		time.Sleep(time.Millisecond)
		s.assigns(t, "after a second", hostB+" leaves")
		time.Sleep(DefaultDepartureTimeout / 2)
		s.assigns(t, "after both", "")
	})
}

func TestLaterDepartureDoesNotDelayAnEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(DefaultDepartureTimeout)
		c, _ := s.ledger.Open(ledger.TransportEDS, "peer", time.Now())
		c.Acks.Subscribe([]string{"web"})
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		told, _ := s.cache.Lookup([]string{"web"}, "", Variant{})
		s.Update(settled(service("web")))
		c.Acks.RecordSent(told.LedgerEntry("1"), true)
		c.Acks.Ack("1")
		s.CheckDeparturesSoon()
		time.Sleep(ackDebounce)
		s.assigns(t, "with the first acknowledged", hostB+" leaves")
	})
}

func TestRemovedServiceIsForgottenAfterItsDepartures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silent()
		s.Update(settled(service("web", hostA)))
		s.Update(settled())
		s.Update(settled())
		s.assigns(t, "at once", hostA+" leaves")
		time.Sleep(DefaultDepartureTimeout)
		s.assigns(t, "after a second", "")
		time.Sleep(departureRetention + time.Nanosecond)
		s.Update(settled())
		if len(s.services) != 0 || len(s.leaving) != 0 {
			t.Errorf("%d services are kept, %d with endpoints that leave", len(s.services), len(s.leaving))
		}
	})
}

func TestServiceThatReturnsHasOnlyItsNewEndpoints(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silent()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled())
		s.Update(settled(service("web", hostB)))
		s.assigns(t, "at once", hostA+" leaves, "+hostB)
		s.Update(settled(service("web", hostB, hostC)))
		s.assigns(t, "after another change", hostA+" leaves, "+hostB+", "+hostC)
		time.Sleep(DefaultDepartureTimeout)
		s.assigns(t, "after a second", hostB+", "+hostC)
	})
}

func TestDepartureWithoutClientsIsImmediate(t *testing.T) {
	s := start(DefaultDepartureTimeout)
	s.Update(settled(service("web", hostA, hostB)))
	s.Update(settled(service("web", hostB)))
	if got := s.lines("web"); got != hostB {
		t.Errorf("the assignment is %q, want %q", got, hostB)
	}
}

func TestNoDepartureIsSentBeforeThePoolHasSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silent()
		s.Update(unsettled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		s.assigns(t, "at once", hostB)
	})
}

func TestEndpointThatIsLeavingWhenTheServerEndsStaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := silent()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		s.CheckDeparturesSoon()
		s.Close()
		s.Update(settled(service("web")))
		time.Sleep(2 * DefaultDepartureTimeout)
		s.assigns(t, "after the end", hostA+" leaves, "+hostB+" leaves")
	})
}
