package lifecycle

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func (r *fixture) recordFinalReceipt(unconfirmedMachines string) {
	r.RecordReceipt(&fleet.Member{ID: r.key.ID}, fleet.Receipt{State: fleet.ReceiptGone, Behind: unconfirmedMachines})
}

func (r *fixture) hasLeft() bool { return len(r.store.Drains()) == 0 }

func TestServerCompletesADrainAfterItsRequestHasGivenUp(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.others.Store(&DrainStatus{Behind: "envoy-2"})
		gaveUp := r.leave(time.Second)
		r.recordFinalReceipt("*")
		<-gaveUp
		time.Sleep(time.Minute)
		if r.hasLeft() {
			r.t.Fatal("the drain is complete although a client is behind")
		}
		r.others.Store(&DrainStatus{Drained: true})
		time.Sleep(UnobservedGracePeriod + 3*completionInterval)
		if !r.hasLeft() {
			r.t.Error("the drain is not complete")
		}
	})
}

func TestOnlyTheServerOnTheEndpointsMachineIsAskedToWaitForItsConnections(t *testing.T) {
	for peer, want := range map[string]int{"10.0.0.7:7946": 1, "10.0.0.8:7946": 0} {
		withFixture(t, func(r *fixture) {
			member := &fleet.Member{ID: uuid.UUID{2}, Gossip: netip.MustParseAddrPort(peer)}
			r.peer.Store(&roster.Server{Member: member, State: roster.Active})
			asked := 0
			r.WaitClosedAt = func(_ context.Context, _ *fleet.Member, addr netip.AddrPort) {
				asked++
				if addr != r.key.Addr || !r.hasLeft() {
					r.t.Errorf("the query is about %s, and the registration was removed: %v", addr, r.hasLeft())
				}
			}
			done := r.leave(time.Minute)
			r.recordFinalReceipt("")
			if status := <-done; !status.Drained || asked != want {
				r.t.Errorf("the server at %s was asked %d times, and the status is %+v", peer, asked, status)
			}
		})
	}
}

func TestWarningOfAnotherServerAboutUnseenRequestsReachesTheApplication(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.others.Store(&DrainStatus{Drained: true, MayMissRequests: true})
		done := r.leave(time.Minute)
		r.recordFinalReceipt("")
		if status := <-done; !status.Drained || status.Warning != UnseenRequestsWarning {
			r.t.Errorf("the status is %+v", status)
		}
	})
}

func TestServerLeavesInconclusiveDrainsToTheAgent(t *testing.T) {
	withFixture(t, func(r *fixture) {
		req := regstore.Request{
			Member:   fleet.Member{Service: "shop", Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort("10.0.0.7:9001"), Weight: 1}, Probe: fleet.Probe{Kind: fleet.ProbeTCP}},
			By:       fleet.Registered{By: "10.0.0.7"},
			ViaAgent: true,
		}
		id, _, err := r.store.Put(req)
		if err != nil {
			r.t.Fatal(err)
		}
		r.key.ID = id
		r.store.DeregisterInstance(req)
		r.recordFinalReceipt("*")
		time.Sleep(time.Minute)
		if r.hasLeft() {
			r.t.Fatal("the drain is complete although only the agent can see the connections")
		}
		r.recordFinalReceipt("")
		time.Sleep(2 * completionInterval)
		if !r.hasLeft() {
			r.t.Error("the drain is not complete although the load reports are conclusive")
		}
	})
}

func TestDrainWaitsForAClientThatArrivesFromALostServer(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.peer.Store(&roster.Server{Member: r.peer.Load().Member, State: roster.Lost, StoppedAt: time.Now()})
		done := r.leave(time.Minute)
		r.recordFinalReceipt("")
		time.Sleep(2 * time.Second)
		moved, _ := r.clients.Open(ledger.TransportADS, "10.0.1.1:1", time.Now())
		r.clients.RecordRequest(moved, "edge-2", false, time.Now())
		moved.Acks.Subscribe([]string{"shop"})
		if status := <-done; status.Drained || status.Behind != "edge-2" || r.hasLeft() {
			r.t.Errorf("the receipt from before the client arrived has led to %+v", status)
		}
	})
}

func TestEndpointThatWasRemovedWithoutADrainWaitsForItsClients(t *testing.T) {
	withFixture(t, func(r *fixture) {
		edge, _ := r.clients.Open(ledger.TransportADS, "10.0.1.1:1", time.Now())
		r.clients.RecordRequest(edge, "edge-1", false, time.Now())
		edge.Acks.Subscribe([]string{"shop"})
		r.store.Expel(func(*regstore.Registration, time.Time) bool { return true })
		r.decide()
		if status := r.LocalDrainStatus(r.t.Context(), r.key); status.Drained || status.Behind != "edge-1" {
			r.t.Errorf("before the client has acknowledged anything, the status is %+v", status)
		}

		edge.Acks.MarkCurrent(1, []ledger.Item{{Name: "shop"}})
		status := r.LocalDrainStatus(r.t.Context(), r.key)
		if !status.Drained || len(status.UnconfirmedClients) != 1 ||
			!status.UnconfirmedClients[0].Machines.Has(netip.MustParseAddr("10.0.1.1")) {
			r.t.Errorf("the status is %+v, want the client's machine as unconfirmed", status)
		}

		members, revision := r.store.MembersAndRevision()
		successor := *members[0]
		successor.ID, successor.Registered, successor.Started = uuid.UUID{9}, fleet.Registered{}, time.Now()
		successor.Liveness, successor.Endpoint.Health = fleet.Alive, fleet.Healthy
		snap, _ := r.registry.Decide(registry.Input{
			Now: time.Now(), Settled: true, Members: []*fleet.Member{members[0], &successor}, RegistrationRevision: revision,
		})
		r.applySnapshot(snap)
		if status := r.LocalDrainStatus(r.t.Context(), r.key); !status.Drained || len(status.UnconfirmedClients) > 0 {
			r.t.Errorf("with a successor at the address, the status is %+v", status)
		}
		sameMachine := &fleet.Member{ID: uuid.UUID{2}, Gossip: netip.AddrPortFrom(r.key.Addr.Addr(), 7946)}
		r.peer.Store(&roster.Server{Member: sameMachine, State: roster.Active})
		r.WaitClosedAt = func(context.Context, *fleet.Member, netip.AddrPort) {
			r.t.Error("the drain waits for the successor's connections")
		}
		r.WaitDrained(r.t.Context(), r.key)
	})
}
