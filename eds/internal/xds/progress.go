package xds

import (
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// maxUnaccepted limits how many unaccepted responses are remembered.
const maxUnaccepted = 16

// progress tracks which resources of one type (clusters, listeners or virtual hosts) a client has accepted and
// rejected. It has no clock and does no I/O.
//
// Envoy accepts or rejects a response as a whole, and identifies the bad resource only in free text, so progress finds
// that resource by bisection. After a NACK, the next response contains half as many changes, and after each ACK twice
// as many. A change that is rejected on its own is not sent again until its content changes. The client keeps the last
// accepted version of that resource, and receives all other changes.
//
// For example, suppose that clusters A and B change, and that A is invalid. The client rejects A and B together, then
// rejects A by itself, and finally accepts B with the old version of A.
type progress struct {
	accepted routing.Set // What the client has accepted.
	// What the client will have if it accepts the latest response. Equal to accepted once it has answered.
	sent        routing.Set
	mustRespond bool // True if the client needs a response even if nothing has changed.

	// The version that the client connected with, for as long as its content is unknown to this server.
	initialVersion   string
	rejectedResponse string // The version of a response that was rejected as a whole, or "".

	maxChanges int               // Maximum number of changes per response while bisecting. Zero means no limit.
	rejected   map[string]string // The versions that the client has rejected, by resource name.
	unaccepted []routing.Set     // Responses sent since the last ACK, which the client may have applied in part.
}

// planNext returns what the client should have after the next response, as a step toward want, and whether there is
// anything to send. Resources for which mustWait returns true are held back. It also forgets rejections that no longer
// apply, and marks want as accepted if the client connected with that version.
func (p *progress) planNext(want routing.Set, mustWait func(*routing.Resource) bool) (next routing.Set, ok bool) {
	if p.initialVersion != "" && p.initialVersion == want.Version {
		p.accepted = want
		p.sent = want
		p.initialVersion = ""
	}
	p.pruneRejected(want)
	waiting := false
	changes := 0
	// The callback sees each new or changed resource, and returns true to keep it out of the next response.
	next = want.HoldBack(p.accepted, func(r *routing.Resource) bool {
		switch {
		case p.rejected[r.Name] == r.Version:
			return true
		case mustWait(r):
			waiting = true
			return true
		default:
			changes++
			return p.maxChanges > 0 && changes > p.maxChanges
		}
	})
	// A partial first response would remove resources that the client got from another server. A first response that
	// the client has rejected cannot be bisected either (see nack), so it is not sent again until it changes.
	isFirstResponse := p.accepted.Version == ""
	repeatsRejected := want.Version == p.rejectedResponse && !p.mustRespond
	if isFirstResponse && (waiting || repeatsRejected) {
		return next, false
	}
	return next, p.mustRespond || next.Version != p.sent.Version
}

// pruneRejected forgets the rejected versions that are no longer in want.
func (p *progress) pruneRejected(want routing.Set) {
	maps.DeleteFunc(p.rejected, func(name, version string) bool {
		r := want.Find(name)
		return r == nil || r.Version != version
	})
}

// recordSent records a response that gives the client the resources in the set next. It returns the changes that a
// delta response must contain, allowing for the client having applied any part of the earlier responses.
func (p *progress) recordSent(next routing.Set) (changed []*routing.Resource, removed []string) {
	if p.sent.Version != p.accepted.Version {
		p.addUnaccepted(p.sent) // The previous response was never answered.
	}
	changed, removed = next.Diff(p.accepted)
	for _, tried := range p.unaccepted {
		other, gone := next.Diff(tried)
		changed = append(changed, other...)
		removed = append(removed, gone...)
	}
	if len(p.unaccepted) > 0 {
		slices.SortFunc(changed, func(a, b *routing.Resource) int { return strings.Compare(a.Name, b.Name) })
		changed = slices.Compact(changed)
		removed = slices.Compact(slices.Sorted(slices.Values(removed)))
	}
	p.sent = next
	p.mustRespond = false
	return changed, removed
}

func (p *progress) addUnaccepted(s routing.Set) {
	if len(p.unaccepted) == maxUnaccepted {
		p.unaccepted = slices.Delete(p.unaccepted, 0, 1)
	}
	p.unaccepted = append(p.unaccepted, s)
}

// ack records an ACK of the latest response.
func (p *progress) ack() {
	if p.maxChanges > 0 {
		// A response below the limit held nothing back, so the bisection is over. Otherwise the limit doubles.
		if changed, _ := p.sent.Diff(p.accepted); len(changed) < p.maxChanges {
			p.maxChanges = 0
		}
		p.maxChanges *= 2
	}
	p.accepted = p.sent
	p.initialVersion = ""
	p.rejectedResponse = ""
	p.unaccepted = nil
}

// nack records a NACK of the latest response, and returns the names of the resources that may have caused it.
// appliesPartially is true for clients that apply the valid resources of a rejected response, as gRPC clients do.
func (p *progress) nack(appliesPartially bool) (names []string) {
	changed, _ := p.sent.Diff(p.accepted)
	for _, r := range changed {
		names = append(names, r.Name)
	}
	switch {
	case appliesPartially:
		p.rejectedResponse = p.sent.Version
		p.accepted = p.sent
		return names
	case p.initialVersion != "":
		// This server does not know what the client has, so it cannot bisect the difference.
		p.rejectedResponse = p.sent.Version
	case len(changed) > 1:
		// Any of the changes may be at fault, so try half of them.
		p.maxChanges = len(changed) / 2
	case len(changed) == 1:
		// The faulty resource has been found.
		if p.rejected == nil {
			p.rejected = make(map[string]string)
		}
		p.rejected[changed[0].Name] = changed[0].Version
	}
	p.addUnaccepted(p.sent)
	if p.initialVersion == "" && p.accepted.Version == "" {
		p.accepted = routing.SetOf(nil) // The client has answered, so the next response is no longer its first.
	}
	p.sent = p.accepted
	return names
}

// inUse returns the clusters that the client is using. An Envoy that rejects a response still applies the valid
// clusters in it.
func (p *progress) inUse() routing.Set {
	if n := len(p.unaccepted); p.rejectedResponse != "" && n > 0 {
		return p.unaccepted[n-1]
	}
	return p.accepted
}

// lacks reports whether the client has no version of the named cluster.
func (p *progress) lacks(name string) bool { return p.inUse().Find(name) == nil }

// isBlocked reports whether the client rejects a resource and has no older version of it.
func (p *progress) isBlocked(name string) bool { return p.rejected[name] != "" && p.lacks(name) }

// rejectedNames returns the names of the resources that the client rejects, or "*" if it rejected a whole response.
func (p *progress) rejectedNames() []string {
	if p.rejectedResponse != "" {
		return []string{routing.Wildcard}
	}
	return slices.Sorted(maps.Keys(p.rejected))
}
