package xds

import (
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// maxTried bounds how many responses are remembered that a client has not accepted.
const maxTried = 16

// progress is how far a client is with the resources of one type. It has no clock and no I/O.
//
// An Envoy accepts or rejects a response, and names what it rejects only in words. So after a
// NACK it is sent half as many changes to what it has, and twice as many after each ACK. A
// change that is rejected by itself is not sent again until its content is another: all others
// reach the client, beside the content that it accepted last of that one.
type progress struct {
	has  routing.Set // what the client has accepted
	sent routing.Set // what it has once it accepts the last response; has, if it has answered that
	due  bool        // it waits for a response, whatever it has

	came     string // the version that it connected with, while this server does not know its content
	rejected string // the version of a response that was rejected as a whole; "" for none

	most    int               // changes in a response after a NACK; 0 for any number
	refused map[string]string // versions that the client rejects, by name
	tried   []routing.Set     // responses since has, of which it may have applied a part
}

// next returns what the client is to have after the next response, on the way to want, and
// whether there is something to send. waits is for resources that have to wait for others.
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
	first := p.has.Version == "" // a part would take from the client what it has from another server
	if first && (waiting || want.Version == p.rejected && !p.due) {
		return next, false
	}
	return next, p.due || next.Version != p.sent.Version
}

// forget forgets what the client rejected of content that is no longer wanted.
func (p *progress) forget(want routing.Set) {
	maps.DeleteFunc(p.refused, func(name, version string) bool {
		r := want.Find(name)
		return r == nil || r.Version != version
	})
}

// push notes that a response is sent after which the client has next. It returns what that has to
// contain over delta, whichever part of earlier responses the client has applied.
func (p *progress) push(next routing.Set) (changed []*routing.Resource, removed []string) {
	if p.sent.Version != p.has.Version {
		p.try(p.sent) // it has not been answered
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

// accept notes an ACK of the last response.
func (p *progress) accept() {
	if p.most > 0 {
		if changed, _ := p.sent.Diff(p.has); len(changed) < p.most {
			p.most = 0
		}
		p.most *= 2
	}
	p.has, p.came, p.rejected, p.tried = p.sent, "", "", nil
}

// refuse notes a NACK of the last response, and returns the names that it may be about. With
// apart the client applies by itself what is good in a response, as gRPC's do.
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
		p.has = routing.SetOf(nil) // it has answered
	}
	p.sent = p.has
	return names
}

// taken returns what the client uses of clusters. An Envoy that rejects all of a response together
// takes the good ones among them.
func (p *progress) taken() routing.Set {
	if n := len(p.tried); p.rejected != "" && n > 0 {
		return p.tried[n-1]
	}
	return p.has
}

// lacks reports whether the client has yet to take a cluster, in any version.
func (p *progress) lacks(name string) bool { return p.taken().Find(name) == nil }

// rejects reports whether the client rejects a resource, and has no older content of it.
func (p *progress) rejects(name string) bool { return p.refused[name] != "" && p.lacks(name) }

// refuses lists what the client rejects.
func (p *progress) refuses() []string {
	if p.rejected != "" {
		return []string{routing.Wildcard}
	}
	return slices.Sorted(maps.Keys(p.refused))
}
