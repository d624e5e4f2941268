package xds

import (
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// maxUnaccepted limits how many unaccepted responses are remembered.
const maxTried = 16

// progress tracks which resources of one type a client has accepted and rejected. It has no clock and does no I/O.
//
// Envoy accepts or rejects a response as a whole, and identifies the bad resource only in free text, so progress finds
// that resource by bisection. After a NACK, the next response contains half as many changes, and after each ACK twice
// as many. A change that is rejected on its own is not sent again until its content changes. The client keeps the last
// accepted version of that resource, and receives all other changes.
type progress struct {
	has routing.Set // What the client has accepted.
	// What the client will have if it accepts the latest response. Equal to accepted once it has answered.
	sent routing.Set
	due  bool // True if the client needs a response even if nothing has changed.

	// The version that the client connected with, for as long as its content is unknown to this server.
	came     string
	rejected string // The version of a response that was rejected as a whole, or "".

	most    int               // Maximum number of changes per response while bisecting. Zero means no limit.
	refused map[string]string // The versions that the client has rejected, by resource name.
	tried   []routing.Set     // Responses sent since the last ACK, which the client may have applied in part.
}

// next returns what the client should have after the next response, as a step toward want, and whether there is
// anything to send. Resources for which mustWait returns true are held back.
func (p *progress) next(want routing.Set, waits func(*routing.Resource) bool) (next routing.Set, ok bool) {
	if p.came != "" && p.came == want.Version {
		p.has, p.sent, p.came = want, want, ""
	}
	p.forget(want)
	waiting, changes := false, 0
	next = want.HoldBack(p.has, func(r *routing.Resource) bool {
		switch {
		case p.refused[r.Name] == r.Version:
			return true
		case waits(r):
			waiting = true
			return true
		default:
			changes++
			return p.most > 0 && changes > p.most
		}
	})
	// A partial first response would remove resources that the client got from another server.
	first := p.has.Version == ""
	if first && (waiting || want.Version == p.rejected && !p.due) {
		return next, false
	}
	return next, p.due || next.Version != p.sent.Version
}

// pruneRejected forgets the rejected versions that are no longer in want.
func (p *progress) forget(want routing.Set) {
	maps.DeleteFunc(p.refused, func(name, version string) bool {
		r := want.Find(name)
		return r == nil || r.Version != version
	})
}

// recordSent records a response that brings the client to next. It returns the changes that a delta response must
// contain, allowing for the client having applied any part of the earlier responses.
func (p *progress) push(next routing.Set) (changed []*routing.Resource, removed []string) {
	if p.sent.Version != p.has.Version {
		p.try(p.sent) // The previous response was never answered.
	}
	changed, removed = next.Diff(p.has)
	for _, tried := range p.tried {
		other, gone := next.Diff(tried)
		changed, removed = append(changed, other...), append(removed, gone...)
	}
	if len(p.tried) > 0 {
		slices.SortFunc(changed, func(a, b *routing.Resource) int { return strings.Compare(a.Name, b.Name) })
		changed, removed = slices.Compact(changed), slices.Compact(slices.Sorted(slices.Values(removed)))
	}
	p.sent, p.due = next, false
	return changed, removed
}

func (p *progress) try(s routing.Set) {
	if len(p.tried) == maxTried {
		p.tried = slices.Delete(p.tried, 0, 1)
	}
	p.tried = append(p.tried, s)
}

// ack records an ACK of the latest response.
func (p *progress) accept() {
	if p.most > 0 {
		if changed, _ := p.sent.Diff(p.has); len(changed) < p.most {
			p.most = 0
		}
		p.most *= 2
	}
	p.has, p.came, p.rejected, p.tried = p.sent, "", "", nil
}

// nack records a NACK of the latest response, and returns the names of the resources that may have caused it.
// appliesPartially is true for clients that apply the valid resources of a rejected response, as gRPC clients do.
func (p *progress) refuse(apart bool) (names []string) {
	changed, _ := p.sent.Diff(p.has)
	for _, r := range changed {
		names = append(names, r.Name)
	}
	switch {
	case apart:
		p.rejected, p.has = p.sent.Version, p.sent
		return names
	case p.came != "":
		p.rejected = p.sent.Version
	case len(changed) > 1:
		p.most = len(changed) / 2
	case len(changed) == 1:
		if p.refused == nil {
			p.refused = make(map[string]string)
		}
		p.refused[changed[0].Name] = changed[0].Version
	}
	p.try(p.sent)
	if p.came == "" && p.has.Version == "" {
		p.has = routing.SetOf(nil) // The client has answered, so the next response is no longer its first.
	}
	p.sent = p.has
	return names
}

// inUse returns the clusters that the client is using. An Envoy that rejects a response still applies the valid
// clusters in it.
func (p *progress) taken() routing.Set {
	if n := len(p.tried); p.rejected != "" && n > 0 {
		return p.tried[n-1]
	}
	return p.has
}

// lacks reports whether the client has no version of the named cluster.
func (p *progress) lacks(name string) bool { return p.taken().Find(name) == nil }

// isBlocked reports whether the client rejects a resource and has no older version of it.
func (p *progress) rejects(name string) bool { return p.refused[name] != "" && p.lacks(name) }

// rejectedNames returns the names of the resources that the client rejects, or "*" if it rejected a whole response.
func (p *progress) refuses() []string {
	if p.rejected != "" {
		return []string{routing.Wildcard}
	}
	return slices.Sorted(maps.Keys(p.refused))
}
