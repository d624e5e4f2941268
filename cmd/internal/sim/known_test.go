package sim

import "slices"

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
		name:       "a reboot goes unnoticed while the servers that would have to watch it are away",
		invariants: []*invariant{requestsReachTheirService},
		matches: func(w *world, v violation) bool {
			m := v.app.machine
			wasAway := func(s *server) bool {
				return slices.ContainsFunc(w.faultsOf(s.machine), func(f *fault) bool {
					return f.recovery > 0 && f.beganAt.Before(m.bootedAt)
				})
			}
			isUnconfirmed := v.app.kind == inContainer && v.app.startedAt.Before(m.bootedAt) && !m.agent.isRunning()
			away := len(filter(w.servers, wasAway))
			mayHaveLostItsServer := m.server == nil && away > 0
			// A server confirms its own machine's containers by itself, unless another server vouches for them.
			hadNoWatcher := away > 1 && away == len(w.servers)
			return isUnconfirmed && (mayHaveLostItsServer || hadNoWatcher)
		},
	},
	{
		name:       "the open request of a process that has lost power takes over when its successor deregisters",
		invariants: []*invariant{waitsAreTrue},
		matches: func(w *world, v violation) bool {
			if v.app == nil || v.app.kind != holding {
				return false
			}
			return slices.ContainsFunc(w.apps, func(a *app) bool {
				endedInThisRound := !a.isRunning() && a.process.endedAt.After(w.round.beganAt)
				endedBeforeBoot := endedInThisRound && a.process.endedAt.Before(a.machine.bootedAt)
				return a.kind == holding && a.target() == v.app.target() && endedBeforeBoot
			})
		},
	},
	{
		name:       "an overdue HTTP registration keeps a member's address in service after that member has drained",
		invariants: []*invariant{waitsAreTrue},
		matches: func(w *world, v violation) bool {
			if v.app == nil || v.app.registration == nil {
				return false
			}
			earlier := filter(w.apps, func(a *app) bool { return a.addr == v.app.addr && a.number < v.app.number })
			return slices.ContainsFunc(earlier, func(a *app) bool {
				return a.kind.usesHTTP() && a.service == v.app.service && !a.isStopping
			})
		},
	},
	{
		name:       "a member of the gossip pool does not displace the overdue HTTP registration at its address",
		invariants: []*invariant{requestsReachTheirService, fleetConverges},
		matches: func(w *world, v violation) bool {
			isTakenByMember := func(s *slot) bool {
				return s.app.isRunning() && s.app.registration != nil && s.app.addr == v.app.addr
			}
			hasDied := v.app != nil && v.app.kind.usesHTTP() && !v.app.isRunning()
			return hasDied && slices.ContainsFunc(w.slots, isTakenByMember)
		},
	},
}
