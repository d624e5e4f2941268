package xds

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

var someID = uuid.MustParse("00000000-0000-4000-8000-000000000001") // of every host here

// stands waits until the standing of addr at web is as wanted: in, leaving or out,
// and how many clients have acknowledged that.
func (s *runningServer) stands(t *testing.T, addr, want string) {
	t.Helper()
	s.standsAt(t, "web", addr, want)
}

func (s *runningServer) standsAt(t *testing.T, service, addr, want string) {
	t.Helper()
	var have string
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		st := s.ledger.ServiceAcks(service).StatusAt(netip.MustParseAddrPort(addr))
		if have = describe(st); have == want {
			return
		}
	}
	t.Fatalf("%s of %s is %q, want %q", addr, service, have, want)
}

func describe(st ledger.AckStatus) string {
	what := "leaving"
	switch {
	case st.InService:
		what = "in"
	case st.Removed:
		what = "out"
	}
	return fmt.Sprintf("%s %d/%d", what, st.NumAcked, st.Total)
}

// stays fails when the standing of addr at web changes.
func (s *runningServer) stays(t *testing.T, addr, want string) {
	t.Helper()
	s.stands(t, addr, want)
	time.Sleep(10 * ackedTogether) // The standing must not change for ten batches of acknowledgements.
	s.stands(t, addr, want)
}

func TestStandingOfAnEndpointThatJoinsAndLeaves(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostB)))
		c := open()
		c.subscribe("web")
		first := next(t, c, "1", "web: "+hostB)
		s.stands(t, hostA, "out 0/1") // it may have connected with any content
		c.ack(first)
		s.stands(t, hostA, "out 1/1")
		s.Update(settled(service("web", hostA, hostB)))
		second := next(t, c, "2", "web: "+hostA+", "+hostB)
		s.stays(t, hostA, "in 0/1")
		s.stands(t, hostB, "in 1/1")
		c.ack(second)
		s.stands(t, hostA, "in 1/1")
		if id := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).ID; id != someID {
			t.Errorf("it is of %q", id)
		}
		s.Update(settled(service("web", hostB)))
		third := next(t, c, "3", "web: "+hostA+" leaves, "+hostB)
		s.stays(t, hostA, "leaving 0/1")
		release := s.holdDeparturesOpen(t, "web")
		c.ack(third)
		fourth := next(t, c, "4", "web: "+hostB)
		release()
		s.stays(t, hostA, "out 0/1")
		c.ack(fourth)
		s.stands(t, hostA, "out 1/1")
	})
}

func TestNewWeightIsAcknowledgedSeparately(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.stands(t, hostA, "in 1/1")
		heavier := service("web", hostA, hostB)
		heavier.Endpoints[0].Weight++
		s.Update(settled(heavier))
		second := next(t, c, "2", "web: "+hostA+", "+hostB)
		s.stays(t, hostA, "in 0/1")
		s.stands(t, hostB, "in 1/1") // it is unchanged
		c.ack(second)
		s.stands(t, hostA, "in 1/1")
	})
}

func TestNACKIsNotAnAcknowledgement(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.stands(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostB)))
		c.nack(next(t, c, "2", "web: "+hostB), "no")
		s.eventually(t, "the NACK is noted", func(c ledger.Client) bool { return c.NACK != nil })
		s.stays(t, hostA, "out 0/1")
		if behind := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).Behind; len(behind) != 1 || behind[0] != node.Id {
			t.Errorf("behind are %q", behind)
		}
		s.Update(settled(service("web", hostB, hostC)))
		c.ack(next(t, c, "3", "web: "+hostB+", "+hostC))
		s.stands(t, hostA, "out 1/1") // a later push says it, too
	})
}

func TestOnlyAcknowledgedContentCountsWhenItReturns(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.stands(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostB)))
		second := next(t, c, "2", "web: "+hostB)
		s.Update(settled(service("web", hostA)))
		s.stays(t, hostA, "in 0/1") // the version is the one acknowledged before, the push is not
		c.ack(second)
		third := next(t, c, "3", "web: "+hostA)
		s.stays(t, hostB, "out 0/1")
		c.ack(third)
		s.stands(t, hostA, "in 1/1")
		s.stands(t, hostB, "out 1/1")
	})
}

func TestStandingsOfTwoServicesAreIndependent(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA), service("api", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.stands(t, hostA, "in 1/1")
		s.standsAt(t, "api", hostA, "in 0/0")
		s.Update(settled(service("web", hostA), service("api", hostB)))
		s.standsAt(t, "api", hostA, "out 0/0")
		s.stays(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostA), service("api", hostA)))
		s.stays(t, hostA, "in 1/1")
		s.standsAt(t, "none", hostA, "out 0/0")
	})
}

// An endpoint's metadata holds the ID of its process, so clients get a push when another process takes the address.
func TestNewProcessAtAnAddressIsInOnceAcknowledged(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.stands(t, hostA, "in 1/1")
		again := service("web", hostA)
		again.Endpoints[0].ID = uuid.MustParse("00000000-0000-4000-8000-000000000002")
		s.Update(settled(again, service("api", hostB))) // another service moves the count of pushes
		c.ack(next(t, c, "2", "web: "+hostA))
		s.stands(t, hostA, "in 1/1")
		if id := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).ID; id != again.Endpoints[0].ID {
			t.Errorf("it is of %q", id)
		}
	})
}

func TestStandingsWithClientsThatConnectAndLeave(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA, hostB)))
	stays := openDeltaADS(t, s.conn)
	stays.subscribe("web")
	stays.ack(next(t, stays, "1", "web: "+hostA+", "+hostB))
	s.stands(t, hostA, "in 1/1")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	goes := openDeltaADSWith(ctx, t, s)
	goes.subscribe("web")
	next(t, goes, "1", "web: "+hostA+", "+hostB) // and never acknowledges
	s.stays(t, hostA, "in 1/2")

	s.Update(settled(service("web", hostB)))
	stays.ack(next(t, stays, "2", "web: "+hostB))
	s.stays(t, hostA, "out 1/2")
	between := openDeltaADS(t, s.conn)
	between.subscribe("web")
	answer := next(t, between, "1", "web: "+hostB)
	s.stays(t, hostA, "out 1/3")
	between.ack(answer)
	s.stands(t, hostA, "out 2/3")
	cancel()                     // half-way
	s.stays(t, hostA, "out 2/3") // it may still route to hostA, and the others came before
	again := openDeltaADS(t, s.conn)
	again.subscribe("web")
	answer = next(t, again, "1", "web: "+hostB)
	s.stays(t, hostA, "out 2/3")
	again.ack(answer)
	s.stands(t, hostA, "out 3/3")
}

func openDeltaADSWith(ctx context.Context, t *testing.T, s *runningServer) *deltaClient {
	t.Helper()
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).DeltaAggregatedResources(ctx)
	must(t, err)
	return &deltaClient{t: t, stream: stream}
}
