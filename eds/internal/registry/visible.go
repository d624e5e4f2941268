package registry

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// partitionVisible sorts the service's candidates (the endpoints that could be served) into the two lists that a
// Snapshot shows to operators: Service.Endpoints and Service.Departed. It does not decide which endpoints get traffic.
//
// A candidate is hidden if its process has left, has died or was lost by gossip. Hidden candidates are listed as
// departed, and all others as visible, with three exceptions:
//   - A hidden candidate that still gets traffic, for example because an operator forces it, stays visible.
//   - Any other hidden candidate is omitted from both lists if another candidate owns its address, or if its container
//     has restarted on another port (leftBehind). svc.ranked is sorted by address, with the owner first.
//   - If includeLost is set, hidden candidates stay visible unless they shut down normally. The caller sets it when
//     failures have left the service without traffic, so that operators can see what failed.
func (svc *serviceCandidates) partitionVisible(includeLost bool, leftBehind map[probe.Key]bool) (visible, departed []*Endpoint) {
	visible = make([]*Endpoint, 0, len(svc.ranked))
	for i := range svc.ranked {
		cand := &svc.ranked[i]
		if cand.served || !cand.hidden {
			visible = append(visible, cand.endpoint)
			continue
		}
		switch ownsAddress := i == 0 || svc.ranked[i-1].base.Addr != cand.base.Addr; {
		case !ownsAddress, leftBehind[cand.key()]:
		case includeLost && cand.proposal.reason != reasonGraceful:
			visible = append(visible, cand.endpoint)
		default:
			departed = append(departed, cand.endpoint)
		}
	}
	return visible, departed
}

// lastToLeave explains an outage, and is only called when the service has no served endpoint. It returns the endpoint
// that most recently stopped getting traffic, and when it stopped, or nil if the service has no candidates.
//
// In a tie, it prefers an endpoint that only an override keeps out, because the caller then attributes the outage to
// the operator.
func (svc *serviceCandidates) lastToLeave() (last *rankedCandidate, since time.Time) {
	overridesMatter := slices.ContainsFunc(svc.ranked, func(cand rankedCandidate) bool {
		return cand.isOutOnlyByOverride()
	})
	for i := range svc.ranked {
		cand := &svc.ranked[i]
		if i > 0 && svc.ranked[i-1].base.Addr == cand.base.Addr {
			continue // Another candidate owns this address.
		}
		if pin := svc.copies.Pin; pin.IsSet() && !pin.Selects(cand.base) {
			continue // This copy was not in service.
		}
		leftAt := cand.endpoint.Since
		if overridesMatter { // Overrides only matter if an endpoint would be served without them.
			leftAt = svc.outSince(cand)
		}
		winsTie := leftAt.Equal(since) && cand.isOutOnlyByOverride()
		if last == nil || leftAt.After(since) || winsTie {
			last, since = cand, leftAt
		}
	}
	return last, since
}

// isOutOnlyByOverride reports whether the endpoint would be served if no override kept it out. That requires that no
// other process has taken its address (superseded), and that its own gossip state and probes give no reason to remove
// it.
func (c *candidate) isOutOnlyByOverride() bool {
	return c.excluded && !c.superseded && c.proposal.reason == reasonNone && c.mergeState != mergeWithdrawn
}

// outSince returns when an endpoint stopped getting traffic. Several causes may keep it out at once, and the earliest
// counts. In the order of the code, the causes are:
//   - The endpoint's own state, such as a failed health check.
//   - An override that drains or excludes the endpoint.
//   - A traffic split that gives the endpoint's group no requests.
//   - A pin, which replaces all registered endpoints with an operator's manual list.
func (svc *serviceCandidates) outSince(cand *rankedCandidate) time.Time {
	var starts []time.Time
	if !cand.isOutOnlyByOverride() || svc.copies.isSingle {
		starts = append(starts, cand.endpoint.Since)
	}
	if cand.appliedOverride.takesOut() {
		starts = append(starts, cand.appliedOverride.decidedBy.Since)
	}
	if cand.group == noGroup {
		starts = append(starts, svc.overrides.split.Since)
	}
	if svc.hasFixedList() && cand.base.Source == Gossip {
		starts = append(starts, svc.list.Since)
	}
	return slices.MinFunc(starts, time.Time.Compare)
}
