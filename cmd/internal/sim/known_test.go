package sim

import (
	"slices"
	"time"
)

// knownViolation is a fault of the product that has been confirmed against the manual, but has not been fixed. It is
// counted in the summary, and does not fail the test. Delete its entry together with the fault.
type knownViolation struct {
	name       string
	invariants []*invariant
	// matches must be narrow, because it hides every other fault that it matches.
	matches func(*world, violation) bool
}

var knownViolations = []knownViolation{
	{
		// For example, -seed 226444908, or -seed 1847 -faults partition,power-cut.
		name:       "a server that reaches only its Envoys does not notice that it is isolated",
		invariants: []*invariant{healthyEndpointsStay},
		matches: func(w *world, v violation) bool {
			if v.app == nil || v.envoy == nil || v.app.kind == inContainer {
				return false
			}
			observer := v.envoy.source.machine
			return slices.ContainsFunc(w.faultsOf(observer), func(f *fault) bool {
				isReached := func(m *machine) bool { return m != observer && !slices.Contains(f.cutFrom, m) }
				reachesServer := slices.ContainsFunc(w.servers, func(s *server) bool { return isReached(s.machine) })
				reachesApp := slices.ContainsFunc(w.slots, func(s *slot) bool { return isReached(s.machine) })
				isRecent := f.isActive() || time.Since(f.endedAt) < time.Second
				hasLasted := time.Since(f.beganAt) > 8*time.Second
				return !reachesServer && !reachesApp && isRecent && hasLasted
			})
		},
	},
	{
		// For example, -seed 237452880.
		name:       "an agent that is killed while the only server shuts down is not reported",
		invariants: []*invariant{statusIsTrue},
		matches: func(w *world, v violation) bool {
			if v.fault == nil || v.fault.kind != "agent-restart" || len(w.servers) > 1 {
				return false
			}
			return slices.ContainsFunc(w.faultsOf(w.servers[0].machine), func(f *fault) bool {
				return f.kind == "restart" && v.fault.beganAt.Sub(f.beganAt).Abs() < 2*time.Second
			})
		},
	},
}
