package registry

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// partitionVisible returns the values for Service.Endpoints and Service.Departed. If includeLost is set, endpoints that
// died or were lost by gossip stay visible, because the service has no others. Endpoints that shut down normally are
// not expected back, so they always count as departed.
func (c *serviceCandidates) partitionVisible(includeLost bool) (shown, departed []*Endpoint) {
	shown = make([]*Endpoint, 0, len(c.ranked))
	for i := range c.ranked {
		cand := &c.ranked[i]
		if cand.served || !cand.hidden {
			shown = append(shown, cand.endpoint)
			continue
		}
		switch first := i == 0 || c.ranked[i-1].key.Addr != cand.key.Addr; {
		case !first:
		case includeLost && cand.proposal.reason != reasonGraceful:
			shown = append(shown, cand.endpoint)
		default:
			departed = append(departed, cand.endpoint)
		}
	}
	return shown, departed
}

// lastToLeave returns the endpoint that was the last to leave a service with no served endpoints, and when it left. It
// returns nil if there is none. If only an override keeps that endpoint out, an operator has caused the outage.
func (c *serviceCandidates) lastToLeave() (last *rankedCandidate, since time.Time) {
	withheld := slices.ContainsFunc(c.ranked, func(cand rankedCandidate) bool { return cand.isWithheld() })
	for i := range c.ranked {
		cand := &c.ranked[i]
		if i > 0 && c.ranked[i-1].key.Addr == cand.key.Addr {
			continue // Another candidate owns this address.
		}
		out := cand.endpoint.Since
		if withheld { // Overrides only matter if an endpoint would be served without them.
			out = c.outSince(cand)
		}
		if last == nil || out.After(since) || out.Equal(since) && cand.isWithheld() {
			last, since = cand, out
		}
	}
	return last, since
}

// isWithheld reports whether c would be served if no override kept it out.
func (c *candidate) isWithheld() bool {
	return c.excluded && !c.superseded && c.proposal.reason == reasonNone
}

// outSince returns when an unserved endpoint left service, which is the earliest start of anything that keeps it out.
func (c *serviceCandidates) outSince(cand *rankedCandidate) time.Time {
	var since []time.Time
	if !cand.isWithheld() {
		since = append(since, cand.endpoint.Since)
	}
	if cand.appliedOverride.takesOut() {
		since = append(since, cand.appliedOverride.decidedBy.Since)
	}
	if cand.group == noGroup {
		since = append(since, c.overrides.split.Since)
	}
	if c.mode == override.Pin && cand.base.Source == Gossip {
		since = append(since, c.list.Since)
	}
	return slices.MinFunc(since, time.Time.Compare)
}
