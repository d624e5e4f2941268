package agent

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
)

// A container that still runs long after its stop signal is either finishing its work, or has ignored the signal. Nothing
// tells the two apart, because docker stop can be given any timeout. The container stays out of service unless the
// service or a group of its split has no other endpoint, in which case there is nothing to lose.

const overdueStopInterval = 2 * time.Second

// reasonStopOverdue is what the status says about a container whose stop is overdue.
const reasonStopOverdue = "it was told to stop over a minute ago, but still runs: wait for it to exit, or restart it " +
	"if it has ignored the signal"

// watchOverdueStops returns the containers to service that are needed there, until ctx is done.
func (t *endpointTable) watchOverdueStops(ctx context.Context) {
	periodic.Every(ctx, overdueStopInterval, func() { t.reviewOverdueStops(ctx) })
}

func (t *endpointTable) reviewOverdueStops(ctx context.Context) {
	for _, e := range t.overdueStops() {
		rollout, err := t.server.Load().rollout(ctx, e.Member.Service, e.Member.Endpoint.Addr)
		isNeeded := !rollout.HasOtherEndpoint || rollout.Dropping != ""
		if err == nil && isNeeded {
			t.ignoreStop(e)
		}
	}
}

// overdueStops returns the endpoints that may return to service.
func (t *endpointTable) overdueStops() (overdue []containers.Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, ep := range t.endpoints {
		if ep.IsStopOverdue && !ep.IsStopUnlimited && !ep.hasIgnoredStop {
			overdue = append(overdue, ep.Endpoint)
		}
	}
	return overdue
}

func (t *endpointTable) ignoreStop(e containers.Endpoint) {
	t.mu.Lock()
	defer t.mu.Unlock()
	ep := t.endpoints[e.Member.Endpoint.Addr]
	if ep == nil || ep.Instance != e.Instance || !ep.IsStopOverdue {
		return
	}
	t.opts.Logger.Warn("container seems to have ignored its stop signal; returning it to service",
		"container", ep.Container, "service", ep.Member.Service)
	ep.hasIgnoredStop = true
	ep.setDraining(t.shouldDrain(ep))
	t.changed.Set()
}
