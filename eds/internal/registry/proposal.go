package registry

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// The states of an endpoint, as the API shows them.
const (
	StateHealthy   = "healthy"
	StateUnhealthy = "unhealthy" // The endpoint reports that it is unhealthy, or fails its health check.
	StateDraining  = "draining"  // The process is shutting down.
	StateLeft      = "left"      // The process has shut down normally.
	StateDead      = "dead"      // Both the serving port and the gossip port refuse connections.
	StateRefusing  = "refusing"  // The serving port refuses connections, but the process may still be running.
	StateHanging   = "hanging"   // The serving port times out, while the gossip port and other endpoints answer.
	StateSilent    = "silent"    // Neither port answers.
	StateDamped    = "damped"    // The endpoint is healthy again, but must wait because it has been flapping.
	// Nothing checks the endpoint: an operator listed it, and no member has its address.
	StateUnprobed = "unprobed"
	StateRefused  = "refused" // The member is quarantined, so the endpoint is not part of its service.

	// StateLying means that the health check passes while all client requests to the endpoint fail.
	StateLying = "lying"

	// StateContradicted means that connections to the endpoint are refused or lost although its process answers, so the
	// fault is in the network between this server and the endpoint.
	StateContradicted = "contradicted"
)

// removalReason says why an endpoint would be removed, which determines the rules that may keep it in service. The
// order of the values matters to isInvoluntary and isInconclusive.
type reason int

const (
	none         reason = iota
	graceful            // The endpoint asked to be removed.
	proven              // The endpoint's own report, its responses or a refused connection prove a failure.
	silence             // Nothing answers, which proves nothing.
	refusing            // The serving port refuses connections, but the process may still be running.
	contradicted        // Connections fail, but the process has recently proved that it is alive.
	hanging             // The serving port times out while the gossip port answers.
)

// isInvoluntary reports whether the endpoint would be removed without having asked for it.
func (r reason) against() bool { return r > graceful }

// isInconclusive reports whether the evidence is weak enough that the endpoint may be held in service.
func (r reason) silent() bool { return r >= silence }

// proposal is what should happen to an endpoint according to its gossip state and probe results. The guard, damping and
// overrides are applied afterwards, and may overrule it.
type proposal struct {
	state      string
	reason     reason // reasonNone means that the endpoint should be served.
	since      time.Time
	hidden     bool // The endpoint is left out of Service.Endpoints unless it is served.
	gossipOnly bool // Gossip is the only evidence that the member is dead.
	basis      basis

	tried bool // At least one probe has completed.
	late  bool // The last probe timed out.
	heard bool // The last probe got a response, even a refusal, or the process answers other members.
}

// proposalFromProbes returns the proposal that follows from the probe results only.
func probed(e probe.Evidence) proposal {
	w := proposal{state: StateHealthy, since: e.Since, tried: e.Tried, late: e.Late}
	w.heard = e.Tried && !e.Late && e.Verdict != probe.Silent && e.Verdict != probe.Hanging || e.Verdict == probe.Contradicted
	switch e.Verdict {
	case probe.Replaced:
		w.state, w.reason, w.hidden, w.basis = StateDead, proven, true, replaced
	case probe.Dead:
		w.state, w.reason = StateDead, proven
	case probe.Failing:
		w.state, w.reason = StateUnhealthy, proven
	case probe.Hanging:
		w.state, w.reason = StateHanging, hanging
	case probe.Silent:
		w.state, w.reason = StateSilent, silence
	case probe.Refused:
		w.state, w.reason = StateRefusing, refusing
	case probe.Contradicted:
		w.state, w.reason = StateContradicted, contradicted
	case probe.Good, probe.Unknown:
	}
	return w
}

// proposalForMember combines a member's own report, its gossip state and its probe results. A request to leave takes
// precedence over everything else. A probe response that carries the member's UUID takes precedence over gossip,
// because a member that gossip cannot reach may still be serving. The same goes for an application that outlives its
// wrapper or registrar.
func proposalOf(m *fleet.Member, e probe.Evidence) proposal {
	w := probed(e)
	lost := m.Liveness == fleet.Dead
	says := m.Endpoint.Health
	if lost && m.Registered.Watched && e.Verdict == probe.Good && e.Since.After(m.Since) {
		says = fleet.Healthy // The agent is gone, or it would have reported the recovery by now.
	}
	switch {
	case m.Liveness == fleet.Left || m.Endpoint.Health == fleet.Draining:
		w.state, w.reason, w.since, w.hidden = StateDraining, graceful, m.Since, m.Liveness != fleet.Alive
		if m.Liveness == fleet.Left {
			w.state = StateLeft
		}
	case m.Registered.Refused:
		w.state, w.reason, w.since, w.hidden, w.basis = StateDead, proven, m.Since, e.Verdict != probe.Good, ended
		if m.Registered.Watched {
			w.basis = over
		}
	case w.state == StateDead:
		w.hidden = w.hidden || lost
	case says == fleet.Unhealthy:
		w.state, w.reason, w.since, w.hidden, w.basis = StateUnhealthy, proven, m.Since, lost, announced
	case says == fleet.Hanging:
		w.state, w.reason, w.since, w.hidden, w.basis, w.heard = StateHanging, hanging, m.Since, lost, announced, false
	case w.reason != none:
	case lost && m.Registered.Watched && !m.Registered.Vanished && !e.Tried:
		// The endpoint has not been probed yet.
	case lost && (m.Registered.Vanished && !e.Since.After(m.Since) || !outlives(m, e)):
		// The last good probe may predate the loss of the machine.
		w.state, w.reason, w.since, w.gossipOnly, w.hidden, w.basis = StateSilent, silence, m.Since, !m.Registered.Vanished, !e.Tried, gossiped
		switch {
		case m.Registered.Vanished:
			w.basis = observed
		case m.Registered.By != "" && !m.Registered.Watched:
			w.basis = ended
		}
	case !lost && m.Since.After(w.since): // A member that only gossip has lost keeps the time from its probes.
		w.since = m.Since
	}
	return w
}

// outlivesMember reports whether probes show that the endpoint still serves although gossip has lost its member m. An
// application that m registered or wrapped has no UUID of its own. It is only trusted if its probes have succeeded
// without interruption since before m was lost, because after a failure another process may have taken its address. An
// endpoint that was registered over HTTP is trusted whenever it answers, because its port has not refused a connection.
func outlives(m *fleet.Member, e probe.Evidence) bool {
	checked := m.Probe.OnBehalf && m.Probe.Kind != fleet.ProbeNone
	unbroken := (e.Alone || checked) && !e.Since.After(m.Since) || checked && m.Registered != (fleet.Registered{})
	return e.Verdict == probe.Good && (e.Verified || unbroken)
}
