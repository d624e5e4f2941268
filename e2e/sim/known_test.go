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

var knownViolations = []knownViolation{{
	name:       "the delayed renewal of a crashed instance has made it the owner of the address",
	invariants: []*invariant{waitsAreTrue},
	matches:    followsDelayedRenewal,
}, {
	name:       "a server that was cut off during a reboot has vouched for the machine's old containers",
	invariants: []*invariant{requestsReachTheirService},
	matches:    followsRebootBehindPartition,
}, {
	name:       "a server that has lost its data just after a restore has started with another gossip key than the members",
	invariants: []*invariant{healthyEndpointsStay, outagesAreExplained},
	matches:    followsLossJustAfterRestore,
}}

// followsLossJustAfterRestore reports whether the only server has lost its data soon after a restore had changed the gossip
// key, and the application needs that key.
func followsLossJustAfterRestore(w *world, v violation) bool {
	needsGossipKey := v.app != nil && !v.app.kind.usesHTTP()
	hasLostAll := w.round.has("lost-disk") && len(w.servers) == 1
	return w.hasCA && needsGossipKey && hasLostAll && w.round.diskLostAt.Sub(w.restoredAt) < afterServerStart
}

// followsDelayedRenewal reports whether the application may have lost its address to a request that its crashed
// predecessor sent during a partition. A server recognizes a delayed renewal only if its instance has deregistered, which a
// crashed instance has not.
func followsDelayedRenewal(w *world, v violation) bool {
	const maxRequestDelay = time.Minute
	hasInstance := func(a *app) bool { return a.kind.usesHTTP() && a.kind != throughConsul }
	return v.app != nil && hasInstance(v.app) && slices.ContainsFunc(w.apps, func(p *app) bool {
		hasCrashedAtAddress := p.number < v.app.number && p.target() == v.app.target() && !p.isStopping
		return hasCrashedAtAddress && v.app.startedAt.Sub(p.delayedRequestAt) < maxRequestDelay
	})
}

// followsRebootBehindPartition reports whether a container from before a reboot has returned to service, without its agent,
// just after a partition that hid the reboot from another server (docs/containers.md).
func followsRebootBehindPartition(w *world, v violation) bool {
	m := v.app.machine
	if v.app.kind != inContainer || !v.app.startedAt.Before(m.bootedAt) || m.agent.isRunning() {
		return false
	}
	returnedAt := v.envoy.addedAt[v.app.target()]
	return slices.ContainsFunc(w.faultsBefore(m.bootedAt), func(f *fault) bool {
		isCutOffPeer := func(s *server) bool { return s.process != v.envoy.source && f.separates(s.machine, m) }
		followsRepair := returnedAt.After(f.endedAt) && returnedAt.Sub(f.endedAt) < noticeTime
		return f.endedAt.After(m.bootedAt) && followsRepair && slices.ContainsFunc(w.servers, isCutOffPeer)
	})
}
