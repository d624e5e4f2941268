package registry

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	doubtFirst = 30 * time.Second // the first time out of service; twice as long each time that follows
	doubtMost  = 16 * time.Minute
	doubtLasts = 30 * time.Second // after the last report, and as long as a trial without requests
)

// Doubt says that the requests of clients to an endpoint fail although its health check passes.
type Doubt struct {
	Addr netip.AddrPort
	Zone fleet.Locality // whose clients alone do not reach it; zero for all clients
	Out  bool           // it is not in service for these clients, or the last one that they use
}

// phase is how far a doubt is.
type phase uint8

const (
	cleared   phase = iota // remembered for a while, so that the next time out is longer
	suspected              // in service
	removed                // out, since no request reaches it, until a trial
	trial                  // in service again with few requests
)

// doubt is what is remembered of an endpoint that clients speak against.
type doubt struct {
	zone  fleet.Locality
	phase phase
	since time.Time // of what clients say
	until time.Time // when the phase ends; zero while clients say that requests fail
	times int       // that it was removed
	light bool      // it has few requests, since it is on trial
	kept  bool      // in service, since too many of its service are like it
}

func (d doubt) wait() time.Duration {
	if d.times == 0 {
		return 0
	}
	return min(doubtFirst<<min(d.times-1, 5), doubtMost)
}

// ended reports whether the time of d's phase is over.
func (d doubt) ended(now time.Time) bool { return !d.until.IsZero() && !now.Before(d.until) }

// charge is what clients say of an endpoint at a moment.
type charge struct {
	fails, works bool // neither: nothing
	firm         bool // enough of them say that it fails
}

// counts reports whether an endpoint is among those that clients do not reach.
func (d doubt) counts(now time.Time, said charge) bool {
	switch {
	case said.works:
		return false
	case said.fails && said.firm, d.phase == removed:
		return true
	default:
		return d.phase == trial && (said.fails || !d.ended(now))
	}
}

// next returns d after what clients say now; may is whether the endpoint may be out. A second call with
// the same changes nothing.
func (d doubt) next(now time.Time, said charge, may bool) doubt {
	switch {
	case d.phase == cleared && said.fails:
		d.phase, d.since, d.until = suspected, now, time.Time{}
	case d.phase == cleared:
		return d
	case said.works, d.phase != removed && !said.fails && d.ended(now):
		d.phase, d.until = cleared, now.Add(d.wait())
		return d
	case d.phase == removed && (d.ended(now) || !may):
		d.phase, d.until = trial, time.Time{}
	}
	switch {
	case d.phase == removed:
	case said.fails && said.firm && may:
		d.phase, d.times = removed, d.times+1
		d.until = now.Add(d.wait())
	case said.fails:
		d.until = time.Time{}
	case d.until.IsZero():
		d.until = now.Add(doubtLasts)
	}
	return d
}

// outcome is what d does to an endpoint that could serve.
func (d doubt) outcome() outcome {
	o := outcome{served: d.phase != removed, lying: d.phase != cleared, light: d.light, since: d.since}
	switch {
	case d.phase == removed:
		o.until, o.basis = d.until, disbelieved
	case d.kept:
		o.basis = common
	case d.phase == trial:
		o.basis = tried
	}
	return o
}

// scope is which endpoints clients of c prefer.
func (c *candidates) scope(fleet zoneaware.Scope) zoneaware.Scope {
	if s := c.rulings.settings; s != nil {
		return cmp.Or(s.Near, fleet)
	}
	return fleet
}

// accused is a candidate with what clients say of it.
type accused struct {
	*contender
	doubt
	said charge
}

// doubt weighs what clients say of the endpoints of a service. Those on which all clients fail are taken
// out if clients are believed, unless they are more of the service than its guard allows, or none would
// be left: then it is rather what they share that is broken.
func (r *Registry) doubt(in *Input, c *candidates, due *soonest) {
	reports, m := in.Reports[c.name], r.memories[c.name]
	accusation := func(v loadstats.Verdict) bool { return v.Fails }
	if (m == nil || len(m.doubts) == 0) && !slices.ContainsFunc(reports, accusation) {
		return
	}
	m = r.memory(c.name)
	list, able, out := m.accused(in.Now, c, func(cand *contender) []loadstats.Verdict { return r.heed(in.Now, m, cand, reports, due) })
	for _, a := range list {
		if a.zone == (fleet.Locality{}) && a.counts(in.Now, a.said) {
			out++
		}
	}
	majority := out > min(int(r.dampShare()*float64(able)), able-1)
	m.doubts = nil
	for _, a := range list {
		may := r.opts.Believe && !majority && !a.forced && !a.unasked()
		if a.zone != (fleet.Locality{}) {
			may = c.scope(r.opts.Near).Ranks()
		}
		d := a.next(in.Now, a.said, may)
		if a.zone == (fleet.Locality{}) && a.phase != cleared && d.phase == cleared {
			r.recovers(c.name, a.candidate, in.Now)
		}
		if d.phase == cleared && d.ended(in.Now) {
			continue
		}
		due.add(d.until)
		d.light, d.kept = d.phase == trial && may, r.opts.Believe && majority
		if m.doubts == nil {
			m.doubts = make(map[probe.Key][]doubt)
		}
		m.doubts[a.key] = append(m.doubts[a.key], d)
	}
}

// accused returns the endpoints that are healthy and of which clients say something, or did so lately. It
// counts those that could serve, and those of them that wait since they came and went too often.
func (m *memory) accused(now time.Time, c *candidates, said func(*contender) []loadstats.Verdict) (list []accused, able, waiting int) {
	for i := range c.ranked {
		cand := &c.ranked[i]
		if cand.outranked || cand.proposal.reason != none {
			continue
		}
		able++
		if d := m.damped[cand.key.Addr]; d != nil && !cand.forced && !cand.unasked() && d.waits(now) {
			waiting++
			continue
		}
		if cand.health() == StateHealthy {
			list = append(list, accuse(cand, m.doubts[cand.key], said(cand))...)
		}
	}
	return list, able, waiting
}

// heed returns what reports say of an endpoint. At first that may be about the process that was at its address
// before, or about requests that failed while it was out of service.
func (r *Registry) heed(now time.Time, m *memory, cand *contender, reports []loadstats.Verdict, due *soonest) []loadstats.Verdict {
	said, from := of(reports, cand.key.Addr), cand.shown.Since.Add(r.opts.Reach)
	if len(said) == 0 || len(m.doubts[cand.key]) > 0 || !now.Before(from) {
		return said
	}
	due.add(from)
	return nil
}

// of returns what reports, which are by address, say of an endpoint.
func of(reports []loadstats.Verdict, addr netip.AddrPort) []loadstats.Verdict {
	from, _ := slices.BinarySearchFunc(reports, addr, func(v loadstats.Verdict, a netip.AddrPort) int { return v.Addr.Compare(a) })
	to := from
	for to < len(reports) && reports[to].Addr == addr {
		to++
	}
	return reports[from:to]
}

// accuse brings together what is remembered of an endpoint and what clients say now, by zone.
func accuse(cand *contender, doubts []doubt, said []loadstats.Verdict) (list []accused) {
	doubts = slices.Clip(doubts)
	for _, v := range said {
		if v.Fails && !slices.ContainsFunc(doubts, func(d doubt) bool { return d.zone == v.Zone }) {
			doubts = append(doubts, doubt{zone: v.Zone})
		}
	}
	for _, d := range doubts {
		a := accused{contender: cand, doubt: d}
		for _, v := range said {
			if v.Zone == d.zone {
				a.said = charge{fails: v.Fails, works: !v.Fails, firm: v.Firm}
			}
		}
		list = append(list, a)
	}
	return list
}

// doubtOf returns what is remembered of an endpoint for all clients.
func (m *memory) doubtOf(key probe.Key) (d doubt) {
	if m == nil {
		return doubt{}
	}
	for _, d := range m.doubts[key] {
		if d.zone == (fleet.Locality{}) {
			return d
		}
	}
	return doubt{}
}

// doubts returns what clients say against endpoints of c, by address.
func (c *candidates) doubts(m *memory) (list []Doubt) {
	if m == nil || len(m.doubts) == 0 {
		return nil
	}
	for _, cand := range c.ranked {
		for _, d := range m.doubts[cand.key] {
			if d.phase != cleared && !cand.outranked {
				list = append(list, Doubt{Addr: cand.key.Addr, Zone: d.zone, Out: d.phase == removed})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Doubt) int { return cmp.Or(a.Addr.Compare(b.Addr), a.Zone.Compare(b.Zone)) })
	return list
}
