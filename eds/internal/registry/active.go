package registry

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

// activeServices returns the services that a decision must visit, sorted by name. It skips a service that was idle after
// the last decision, unless its candidates have changed or clients report trouble with it. Most services of a large fleet
// are idle, and visiting them would make a mass registration cost the square of its size.
func (r *Registry) activeServices(in *Input) (active []*serviceCandidates) {
	wake := func(name string) {
		if svc := r.index.services[name]; svc != nil {
			svc.isIdle = false
		}
	}
	for name, reports := range in.Reports {
		if slices.ContainsFunc(reports, func(v loadstats.Verdict) bool { return v.Fails }) {
			wake(name)
		}
	}
	for name := range in.Penalties {
		wake(name)
	}
	for name := range in.Streaks {
		wake(name)
	}
	for name := range in.Rests {
		wake(name)
	}
	for _, svc := range r.index.sorted {
		if svc.changed || !svc.isIdle {
			active = append(active, svc)
		}
	}
	return active
}

// hasNothingPending reports whether svc.result stays valid for as long as the candidates stay the same and no client
// reports trouble.
func (svc *serviceCandidates) hasNothingPending() bool {
	hasDeadline := !svc.nextWarmupStep.IsZero() || svc.result.RequestHold.IsActive()
	return svc.stateless && svc.numFailing == 0 && svc.routeCounts.isResolved && !hasDeadline && !svc.hasRequestFailures()
}
