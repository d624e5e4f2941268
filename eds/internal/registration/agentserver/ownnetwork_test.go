package agentserver

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestServerThatMayBeCutOffDoesNotDeclareItsOnlyAgentsMachineVanished(t *testing.T) {
	for state, wantVanishedInTheEnd := range map[NetworkState]bool{NetworkFails: false, NetworkUnknown: true} {
		withFixture(t, func(r *fixture) {
			r.MachineReachable = func(context.Context, uuid.UUID, []netip.AddrPort) bool { return false }
			r.CheckOwnNetwork = func(context.Context, netip.Addr) NetworkState { return state }
			line := new(fakeConn)
			a, end := r.through(line, "docker")
			defer end()
			r.hear(a, r.entry(agentproto.Running, "a"))
			r.hears(agentproto.Reply{Instance: "a", Served: true})
			line.set(time.Now())
			time.Sleep(4 * time.Second)
			if m := r.registration(); m.Liveness != fleet.Alive {
				t.Errorf("state %d: after a short outage the registration is %+v", state, m)
			}
			r.becomes("overdue", 3*time.Second, func(m *fleet.Member) bool { return m.Liveness == fleet.Dead })
			if got := r.registration().Registered.Vanished; got != wantVanishedInTheEnd {
				t.Errorf("state %d: after a long outage Vanished is %t", state, got)
			}
		})
	}
}

func TestOwnNetworkIsCheckedWithAThirdMachineIfThereIsOne(t *testing.T) {
	at := func(ip netip.Addr) *fleet.Member {
		return &fleet.Member{ID: uuid.New(), Liveness: fleet.Alive, Gossip: netip.AddrPortFrom(ip, 7946)}
	}
	self, suspect, local, remote := at(home), at(machine), at(home), at(machine.Next())
	for _, tt := range []struct{ others, want []*fleet.Member }{
		{nil, nil},
		{[]*fleet.Member{local}, []*fleet.Member{local}},
		{[]*fleet.Member{local, remote}, []*fleet.Member{remote}},
	} {
		if got := chooseWitnesses(append(tt.others, self, suspect), *self, machine); !slices.Equal(got, tt.want) {
			t.Errorf("among %d others the witnesses are %v, want %v", len(tt.others), got, tt.want)
		}
	}
}

func TestOnALossyNetworkOnlyRepeatedSearchesDeclareAMachineVanished(t *testing.T) {
	for failures, wantVanished := range map[int32]bool{3: false, 4: true} {
		withFixture(t, func(r *fixture) {
			var searches atomic.Int32
			r.MachineReachable = func(context.Context, uuid.UUID, []netip.AddrPort) bool { return searches.Add(1) > failures }
			r.CheckOwnNetwork = func(context.Context, netip.Addr) NetworkState {
				time.Sleep(250 * time.Millisecond) // One of the pings times out.
				return NetworkWorks
			}
			line := new(fakeConn)
			a, end := r.through(line, "docker")
			defer end()
			r.hear(a, r.entry(agentproto.Running, "a"))
			r.hears(agentproto.Reply{Instance: "a", Served: true})
			line.set(time.Now())
			time.Sleep(3 * time.Second)
			if got := r.registration().Registered.Vanished; got != wantVanished {
				t.Errorf("after %d failed searches, Vanished is %t", failures, got)
			}
		})
	}
}
