package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// holdCheck reports whether the Envoys are known to be unable to hold requests, as ledger.NoneCanHold defines it. It lists
// the clients at its first call only, so all services of one request must share it.
type holdCheck func() bool

// newLocalHoldCheck returns a holdCheck for this server's Envoys. Services are polled during an outage, when listing the
// clients of all servers for each request would cost too much.
func (a *apiHandler) newLocalHoldCheck() holdCheck {
	return sync.OnceValue(func() bool { return ledger.NoneCanHold(ledger.Envoys(a.Clients())) })
}

// newHoldCheck returns a holdCheck for the Envoys of all servers.
func (f fleetEnvoys) newHoldCheck() holdCheck {
	return sync.OnceValue(func() bool {
		envoys := slices.Clip(f.local())
		if ledger.AnyCanHold(envoys) {
			return false
		}
		others, isComplete := f.elsewhere()
		for _, other := range others {
			envoys = append(envoys, ledger.Envoy{Client: ledger.Client{CanHold: other.CanHold}})
		}
		return isComplete && ledger.NoneCanHold(envoys)
	})
}

// effectivePolicy returns what Envoys get in place of the load balancing policy that was chosen for s. If only some Envoys
// can hold requests, it returns their policy.
func (a *apiHandler) effectivePolicy(ctx context.Context, s *registry.Service, chosen string) string {
	ctx, cancel := context.WithTimeout(ctx, warningTimeout)
	defer cancel()
	noneCanHold := a.newFleetEnvoys(ctx).newHoldCheck()
	hasTimeout := a.Registry.Snapshot().Routes.HasTimeout(s.Name)
	usual := override.EffectivePolicy(chosen, hasTimeout, false /* mayHold */)
	holding := override.EffectivePolicy(chosen, hasTimeout, s.MayHold())
	if holding == usual || noneCanHold() {
		return usual
	}
	return holding
}

// holdWarning returns a warning if the service has the setting "hold", but its requests cannot wait or the setting
// replaces its load balancing policy. Otherwise it returns "".
func (a *apiHandler) holdWarning(s *registry.Service, noneCanHold holdCheck) string {
	noEffect := "setting hold has no effect on " + s.Name + ": "
	chosen := cmp.Or(s.Policy, a.DefaultPolicy)
	holding := override.EffectivePolicy(chosen, false /* hasTimeout */, s.MayHold())
	switch {
	case s.HTTPSettings.HoldTime() == 0: // Service.HoldTime would hide the setting of a service with an obstacle.
		return ""
	case s.HoldObstacle() != "":
		return noEffect + s.HoldObstacle()
	case noneCanHold():
		return noEffect + "no connected Envoy can hold requests; " + ledger.HoldRequirement
	case holding != chosen:
		return fmt.Sprintf("%s uses the policy %s instead of %s for as long as it has the setting hold", s.Name, holding, chosen)
	default:
		return ""
	}
}
