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

var testEndpointID = uuid.MustParse("00000000-0000-4000-8000-000000000001") // The ID of every test endpoint.

// awaitAckStatus waits until the ACK status of addr in the service web equals want. For example, "out 1/2" means that
// the endpoint was removed, and that one of two clients has acknowledged the removal. The other states are "in" and
// "leaving".
func (s *runningServer) awaitAckStatus(t *testing.T, addr, want string) {
	t.Helper()
	s.awaitAckStatusIn(t, "web", addr, want)
}

func (s *runningServer) awaitAckStatusIn(t *testing.T, service, addr, want string) {
	t.Helper()
	var have string
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		st := s.ledger.ServiceAcks(service).StatusAt(netip.MustParseAddrPort(addr))
		if have = formatAckStatus(st); have == want {
			return
		}
	}
	t.Fatalf("the ACK status of %s in %s is %q, want %q", addr, service, have, want)
}

func formatAckStatus(st ledger.AckStatus) string {
	what := "leaving"
	switch {
	case st.InService:
		what = "in"
	case st.Removed:
		what = "out"
	}
	return fmt.Sprintf("%s %d/%d", what, st.NumAcked, st.Total)
}

// expectStableAckStatus waits for an ACK status of addr in the service web, and checks it again after a pause.
func (s *runningServer) expectStableAckStatus(t *testing.T, addr, want string) {
	t.Helper()
	s.awaitAckStatus(t, addr, want)
	time.Sleep(10 * ackDebounce) // The status must not change for ten batches of acknowledgements.
	s.awaitAckStatus(t, addr, want)
}

func TestAckStatusTracksEachStepOfAddingAndRemovingAnEndpoint(t *testing.T) {
	onEachDepartureStream(t, func(t *testing.T, s *runningServer, open func() subscriber) {
		s.Update(settled(service("web", hostB)))
		c := open()
		c.subscribe("web")
		first := next(t, c, "1", "web: "+hostB)
		s.awaitAckStatus(t, hostA, "out 0/1") // Until its first ACK, the client may have any endpoints.
		c.ack(first)
		s.awaitAckStatus(t, hostA, "out 1/1")
		s.Update(settled(service("web", hostA, hostB)))
		second := next(t, c, "2", "web: "+hostA+", "+hostB)
		s.expectStableAckStatus(t, hostA, "in 0/1")
		s.awaitAckStatus(t, hostB, "in 1/1")
		c.ack(second)
		s.awaitAckStatus(t, hostA, "in 1/1")
		if id := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).ID; id != testEndpointID {
			t.Errorf("the ACK status has the ID %q, want the ID of the current endpoint", id)
		}
		s.Update(settled(service("web", hostB)))
		third := next(t, c, "3", "web: "+hostA+" leaves, "+hostB)
		s.expectStableAckStatus(t, hostA, "leaving 0/1")
		release := s.holdDeparturesOpen(t, "web")
		c.ack(third)
		fourth := next(t, c, "4", "web: "+hostB)
		release()
		s.expectStableAckStatus(t, hostA, "out 0/1")
		c.ack(fourth)
		s.awaitAckStatus(t, hostA, "out 1/1")
	})
}

func TestWeightChangeNeedsANewACKOnlyForTheChangedEndpoint(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.awaitAckStatus(t, hostA, "in 1/1")
		heavier := service("web", hostA, hostB)
		heavier.Endpoints[0].Weight++
		s.Update(settled(heavier))
		second := next(t, c, "2", "web: "+hostA+", "+hostB)
		s.expectStableAckStatus(t, hostA, "in 0/1")
		s.awaitAckStatus(t, hostB, "in 1/1") // This endpoint has not changed.
		c.ack(second)
		s.awaitAckStatus(t, hostA, "in 1/1")
	})
}

func TestEndpointRemovalStaysUnacknowledgedAfterNACK(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA, hostB)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA+", "+hostB))
		s.awaitAckStatus(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostB)))
		c.nack(next(t, c, "2", "web: "+hostB), "no")
		s.eventually(t, "the NACK is recorded", func(c ledger.Client) bool { return c.NACK != nil })
		s.expectStableAckStatus(t, hostA, "out 0/1")
		if behind := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).Behind; len(behind) != 1 || behind[0] != node.Id {
			t.Errorf("the lagging clients are %q, want only envoy-1", behind)
		}
		s.Update(settled(service("web", hostB, hostC)))
		c.ack(next(t, c, "3", "web: "+hostB+", "+hostC))
		s.awaitAckStatus(t, hostA, "out 1/1") // The later push also contains the removal.
	})
}

func TestRevertingToAnAcknowledgedVersionNeedsANewACK(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.awaitAckStatus(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostB)))
		second := next(t, c, "2", "web: "+hostB)
		s.Update(settled(service("web", hostA)))
		// The client has acknowledged this version before, but not this push.
		s.expectStableAckStatus(t, hostA, "in 0/1")
		c.ack(second)
		third := next(t, c, "3", "web: "+hostA)
		s.expectStableAckStatus(t, hostB, "out 0/1")
		c.ack(third)
		s.awaitAckStatus(t, hostA, "in 1/1")
		s.awaitAckStatus(t, hostB, "out 1/1")
	})
}

func TestACKsAreTrackedSeparatelyForServicesThatShareAnEndpointAddress(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA), service("api", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.awaitAckStatus(t, hostA, "in 1/1")
		s.awaitAckStatusIn(t, "api", hostA, "in 0/0")
		s.Update(settled(service("web", hostA), service("api", hostB)))
		s.awaitAckStatusIn(t, "api", hostA, "out 0/0")
		s.expectStableAckStatus(t, hostA, "in 1/1")
		s.Update(settled(service("web", hostA), service("api", hostA)))
		s.expectStableAckStatus(t, hostA, "in 1/1")
		s.awaitAckStatusIn(t, "none", hostA, "out 0/0")
	})
}

// An endpoint's metadata holds the ID of its process, so clients get a push when another process takes the address.
func TestEndpointIsResentWhenAnotherProcessTakesOverItsAddress(t *testing.T) {
	onEachStream(t, func(t *testing.T, s *runningServer, c subscriber) {
		s.Update(settled(service("web", hostA)))
		c.subscribe("web")
		c.ack(next(t, c, "1", "web: "+hostA))
		s.awaitAckStatus(t, hostA, "in 1/1")
		again := service("web", hostA)
		again.Endpoints[0].ID = uuid.MustParse("00000000-0000-4000-8000-000000000002")
		s.Update(settled(again, service("api", hostB))) // The second service advances the push sequence number.
		c.ack(next(t, c, "2", "web: "+hostA))
		s.awaitAckStatus(t, hostA, "in 1/1")
		if id := s.ledger.ServiceAcks("web").StatusAt(netip.MustParseAddrPort(hostA)).ID; id != again.Endpoints[0].ID {
			t.Errorf("the ACK status has the ID %q, want the ID of the current endpoint", id)
		}
	})
}

func TestEndpointChangeNeedsACKsEvenFromNewOrRecentlyDisconnectedClients(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA, hostB)))
	stays := openDeltaADS(t, s.conn)
	stays.subscribe("web")
	stays.ack(next(t, stays, "1", "web: "+hostA+", "+hostB))
	s.awaitAckStatus(t, hostA, "in 1/1")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	goes := openDeltaADSWith(ctx, t, s)
	goes.subscribe("web")
	next(t, goes, "1", "web: "+hostA+", "+hostB) // This client never sends an ACK.
	s.expectStableAckStatus(t, hostA, "in 1/2")

	s.Update(settled(service("web", hostB)))
	stays.ack(next(t, stays, "2", "web: "+hostB))
	s.expectStableAckStatus(t, hostA, "out 1/2")
	between := openDeltaADS(t, s.conn)
	between.subscribe("web")
	answer := next(t, between, "1", "web: "+hostB)
	s.expectStableAckStatus(t, hostA, "out 1/3")
	between.ack(answer)
	s.awaitAckStatus(t, hostA, "out 2/3")
	cancel() // The stream breaks during the removal.
	// The client may still route to hostA, and no newer stream has replaced it.
	s.expectStableAckStatus(t, hostA, "out 2/3")
	again := openDeltaADS(t, s.conn)
	again.subscribe("web")
	answer = next(t, again, "1", "web: "+hostB)
	s.expectStableAckStatus(t, hostA, "out 2/3")
	again.ack(answer)
	s.awaitAckStatus(t, hostA, "out 3/3")
}

func openDeltaADSWith(ctx context.Context, t *testing.T, s *runningServer) *deltaClient {
	t.Helper()
	stream, err := discoveryv3.NewAggregatedDiscoveryServiceClient(s.conn).DeltaAggregatedResources(ctx)
	must(t, err)
	return &deltaClient{t: t, stream: stream}
}
