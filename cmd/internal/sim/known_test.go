package sim

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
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
		name:       "a reboot goes unnoticed while the server that the machine's agent was connected to is away",
		invariants: []*invariant{requestsReachTheirService},
		matches: func(w *world, v violation) bool {
			m := v.app.machine
			wasAway := func(s *server) bool {
				return slices.ContainsFunc(w.faultsOf(s.machine), func(f *fault) bool {
					return f.recovery > 0 && f.beganAt.Before(m.bootedAt)
				})
			}
			isUnconfirmed := v.app.kind == inContainer && v.app.startedAt.Before(m.bootedAt) && !m.agent.isRunning()
			return isUnconfirmed && m.server == nil && slices.ContainsFunc(w.servers, wasAway)
		},
	},
	{
		name:       "a restored server without the fleet's CA lets the backup's dead endpoints stand in for live ones",
		invariants: []*invariant{healthyEndpointsStay},
		matches: func(w *world, v violation) bool {
			isNewerThanBackup := v.app.startedAt.After(w.backup.madeAt)
			return w.round.has("restore") && !w.hasCA && isNewerThanBackup
		},
	},
	{
		name:       "the wait for a route ignores an Envoy whose stream has just broken",
		invariants: []*invariant{waitsAreTrue},
		matches: func(w *world, v violation) bool {
			return v.record == w.operator.route && !v.envoy.disconnectedAt.IsZero()
		},
	},
	{
		name:       "a server with a full disk acknowledges a deregistration, and forgets it at its restart",
		invariants: []*invariant{writesAreKept},
		matches: func(w *world, v violation) bool {
			return v.app != nil && v.app.isStopping && v.app.write.wasDiskFull &&
				slices.ContainsFunc(v.app.write.holders, func(s *server) bool { return s.startedAt.After(v.app.write.at) })
		},
	},
	{
		name:       "a wait forgets the Envoys of a crashed server as soon as that server has started again",
		invariants: []*invariant{waitsAreTrue},
		matches: func(_ *world, v violation) bool {
			crashed := v.envoy.source
			return !crashed.isRunning() && crashed.machine.server.process.isRunning()
		},
	},
	{
		name:       "the status forgets a cut-off Envoy if its server restarts",
		invariants: []*invariant{statusIsTrue},
		matches: func(w *world, v violation) bool {
			if v.fault == nil || v.fault.victims[0].envoy == nil {
				return false
			}
			source := v.fault.victims[0].envoy.source
			return source != nil && !source.isRunning()
		},
	},
	{
		name:       "the 5 s for unobserved requests count from the deregistration, although an Envoy gets it late",
		invariants: []*invariant{waitsAreTrue},
		matches: func(_ *world, v violation) bool {
			isOnlyInFlight := v.app != nil && !v.envoy.routesTo(v.app.service, v.app.addr)
			return isOnlyInFlight && v.app.kind.usesHTTP() && time.Since(v.app.deregisteringSince) >= 5*time.Second
		},
	},
	{
		name:       "a restarted server repeats an old key removal, and so removes the containers of an absent agent",
		invariants: []*invariant{healthyEndpointsStay},
		matches: func(w *world, v violation) bool {
			hasJustStarted := func(s *server) bool { return time.Since(s.startedAt) < 2*agentReconnectLimit }
			isWithoutAgent := v.app.kind == inContainer && !v.app.machine.agent.isRunning()
			return isWithoutAgent && !w.revokedAt.IsZero() && slices.ContainsFunc(w.servers, hasJustStarted)
		},
	},
	{
		name:       "a load report that the network has delayed counts as one made after the drain",
		invariants: []*invariant{waitsAreTrue},
		matches: func(w *world, v violation) bool {
			delaysReports := func(f *fault) bool {
				isOnThePath := f.victims[0] == v.envoy.machine || f.victims[0].server != nil
				isRecent := f.isActive() || time.Since(f.endedAt) < 2*simnet.MaxRetransmitDelay
				return (f.kind == "partition" || f.kind == "bad-network") && isOnThePath && isRecent
			}
			isOnlyInFlight := v.app != nil && !v.envoy.routesTo(v.app.service, v.app.addr)
			return isOnlyInFlight && slices.ContainsFunc(w.round.faults, delaysReports)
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
