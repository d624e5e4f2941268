package agentserver

import (
	"io"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// connectFrom connects an agent that reports a state for each instance, at the port that belongs to the instance.
func (r *fixture) connectFrom(ip netip.Addr, engine string, states map[string]agentproto.State) (end func()) {
	r.sessions++
	a := r.newAgent(r.Context(), ip, engine, r.sessions, io.Discard)
	release := r.addAgent(a)
	ports := map[string]uint16{"both": 9000, "loopback only": 9001}
	for instance, state := range states {
		e := entry(r.T, netip.AddrPortFrom(ip, ports[instance]).String())
		e.Instance = instance
		e.State = state
		r.hear(a, e)
	}
	r.hear(a, agentproto.Entry{State: agentproto.SnapshotEnd})
	synctest.Wait()
	return func() {
		release()
		a.cancel()
		a.disconnect()
	}
}

// assertRemaining checks the addresses of the registrations that have not left.
func (r *fixture) assertRemaining(when string, want ...string) {
	r.Helper()
	var got []string
	for _, m := range r.store.Members() {
		if m.Liveness != fleet.Left {
			got = append(got, m.Endpoint.Addr.String())
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		r.Errorf("%s, the endpoints are %v, want %v", when, got, want)
	}
}

func TestAgentThatMovesFromLoopbackReplacesItsRegistrations(t *testing.T) {
	withFixture(t, func(r *fixture) {
		loopback := netip.MustParseAddr("127.0.0.1")
		end := r.connectFrom(loopback, "docker",
			map[string]agentproto.State{"both": agentproto.Running, "loopback only": agentproto.Running})
		r.connectFrom(home, "docker", nil)()
		r.assertRemaining("while the agent on loopback is connected", "127.0.0.1:9000", "127.0.0.1:9001")
		end()

		r.connectFrom(machine, "docker", nil)()
		r.connectFrom(home, "podman", nil)()
		r.assertRemaining("after agents of another machine and another engine", "127.0.0.1:9000", "127.0.0.1:9001")

		r.connectFrom(home, "docker", map[string]agentproto.State{"both": agentproto.Starting})()
		r.assertRemaining("before the new address is served", "127.0.0.1:9000")

		defer r.connectFrom(home, "docker", map[string]agentproto.State{"both": agentproto.Running})()
		r.assertRemaining("after the move", "10.0.0.5:9000")
	})
}
