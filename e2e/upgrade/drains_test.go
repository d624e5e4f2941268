package upgrade

import (
	"strings"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The second server crashes, and its Envoy knows no other. The upstreams and the remaining server have either version.
func TestNoVersionConfirmsADrainForTheStrandedEnvoyOfTheOther(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		upstreams := []mixed.Endpoint{f.JoinByGossip(first), f.JoinByGossip(second)}
		f.StartEnvoys(upstreams...)
		f.AwaitCommandAt(0, 0, "clients", "1 client is connected to other EDS servers")
		f.Servers[1].Kill()
		for _, u := range upstreams {
			must.NoError(t, u.Signal(syscall.SIGTERM))
		}
		for _, u := range upstreams {
			if log := harness.AwaitExit(t, u.Process, 0); strings.Contains(log, "msg=drained") || !strings.Contains(log, "drain incomplete") {
				t.Errorf("the drain was confirmed:\n%s", log)
			}
		}
	})
}

func TestEnvoyThatMovesToAServerOfTheOtherVersionIsAccountedFor(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		remaining, leaving := f.JoinByGossip(first), []mixed.Endpoint{f.JoinByGossip(first), f.JoinByGossip(second)}
		f.AddEnvoyOfBoth(envoy.DeltaADS)
		f.Envoys = append(f.Envoys, f.Fleet)
		f.AwaitAllServe(append(leaving, remaining)...)
		if f.ConnectedServer() == 0 {
			f.Binary = first
			f.Restart(0, syscall.SIGTERM)
		}
		at := f.ConnectedServer()
		f.AwaitCommandAt(1-at, 0, "clients", "1 client is connected to other EDS servers")
		f.Servers[at].Kill()
		f.AwaitCommandAt(1-at, 0, "drain "+f.Service+" "+localfleet.LoopbackAddr(leaving[0].Port)+" --wait")
		stopAllGracefully(f, remaining, leaving)
	})
}

// Each server learns from the other of a cut-off Envoy and of a dead one, and of their return.
func TestServersOfTwoVersionsAgreeOnCutOffAndDeadEnvoys(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		f.StartServer(1, second)
		f.JoinByGossip(first)
		frozen, killed := f.AddNamedEnvoyAt(1, "frozen"), f.AddNamedEnvoyAt(1, "killed")
		f.AwaitCommandAt(1, 0, "clients", "frozen", "killed")
		must.NoError(t, syscall.Kill(frozen, syscall.SIGSTOP))
		t.Cleanup(func() { _ = syscall.Kill(frozen, syscall.SIGCONT) }) // It may have exited.
		must.NoError(t, syscall.Kill(killed, syscall.SIGKILL))
		for i := range f.At {
			f.AwaitCommandAt(i, 5, "status", "frozen", "stopped responding", "killed")
		}
		must.NoError(t, syscall.Kill(frozen, syscall.SIGCONT))
		f.AddNamedEnvoyAt(0, "killed")
		f.AwaitVerdictAt("all is well", 0, 1)
	})
}
