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
	doubtFirst = 30 * time.Second // Length of the first ejection. Each further one is twice as long.
	doubtMost  = 16 * time.Minute
	// How long suspicion lasts after the last failure report, and how long a trial lasts without requests.
	doubtLasts = 30 * time.Second
)

// Outlier is an endpoint that passes its health check although clients' requests to it fail.
type Doubt struct {
	Addr netip.AddrPort
	Zone fleet.Locality // The zone whose clients cannot reach the endpoint. Zero if all clients are affected.
	// The endpoint is ejected. If Zone is set, that zone's clients only use it as a last resort.
	Out bool
}

// outlierPhase is the stage that an endpoint has reached in outlier detection.
type phase uint8

const (
	// No longer an outlier, but remembered for a while so that the next ejection lasts longer.
	cleared   phase = iota
	suspected       // Reported as failing, but still in service.
	removed         // Out of service. It gets no requests, so only a trial can show that it has recovered.
	trial           // Back in service with a reduced weight.
)

// outlierState is the outlier detection state of one endpoint, either for the clients of one zone or, if zone is zero,
// for all clients.
type doubt struct {
	zone  fleet.Locality
	phase phase
	since time.Time // When clients began to report failures.
	until time.Time // When the phase ends. Zero while clients keep reporting failures.
	times int       // Number of times that the endpoint has been ejected.
	light bool      // The endpoint is on trial, and gets a reduced weight.
	kept  bool      // The endpoint stays in service because too many of the service's endpoints are outliers.
}

func (d doubt) wait() time.Duration {
	if d.times == 0 {
		return 0
	}
	return min(doubtFirst<<min(d.times-1, 5), doubtMost)
}

// isPhaseOver reports whether the current phase has run its time.
func (d doubt) ended(now time.Time) bool { return !d.until.IsZero() && !now.Before(d.until) }

// clientReport is what clients currently report about an endpoint.
type charge struct {
	fails, works bool // Both are false if there is no report.
	firm         bool // Enough clients report failures to justify an ejection.
}

// countsAsFailing reports whether the endpoint counts towards the limit on how much of a service may be ejected.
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

// next returns the state that follows d, given the current report. It is idempotent: a second call with the same
// arguments changes nothing.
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

// outcome returns the effect of d on an endpoint that is otherwise fit to serve.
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

// zoneScope returns the service's setting for zone-aware routing, or the fleet's default if it has none.
func (c *candidates) scope(fleet zoneaware.Scope) zoneaware.Scope {
	if s := c.rulings.settings; s != nil {
		return cmp.Or(s.Near, fleet)
	}
	return fleet
}

// suspect combines a candidate with its outlier state and the current report for one zone.
type accused struct {
	*contender
	doubt
	said charge
}

// detectOutliers updates the outlier state of a service's endpoints from clients' load reports. If ejection is enabled,
// an endpoint that fails for all clients is taken out of service. Nothing is ejected if that would remove more of the
// service than the guard allows, or all of it, because a shared dependency is then the more likely cause.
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

// findSuspects returns the healthy endpoints for which clients report failures, or recently did. It also counts the
// endpoints that are fit to serve, and how many of those are damped.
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

// trustedReports returns the reports about an endpoint. It ignores them for Options.ReportWindow after the endpoint
// entered its state, because they may describe the previous process at the address, or requests that failed while the
// endpoint was out of service.
func (r *Registry) heed(now time.Time, m *memory, cand *contender, reports []loadstats.Verdict, due *soonest) []loadstats.Verdict {
	said, from := of(reports, cand.key.Addr), cand.shown.Since.Add(r.opts.Reach)
	if len(said) == 0 || len(m.doubts[cand.key]) > 0 || !now.Before(from) {
		return said
	}
	due.add(from)
	return nil
}

// reportsFor returns the reports about addr. The reports must be sorted by address.
func of(reports []loadstats.Verdict, addr netip.AddrPort) []loadstats.Verdict {
	from, _ := slices.BinarySearchFunc(reports, addr, func(v loadstats.Verdict, a netip.AddrPort) int { return v.Addr.Compare(a) })
	to := from
	for to < len(reports) && reports[to].Addr == addr {
		to++
	}
	return reports[from:to]
}

// matchReports pairs an endpoint's outlier states with the current reports by zone. It adds a state for each zone that
// newly reports failures.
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

// globalOutlierState returns the endpoint's outlier state for all clients, as opposed to those of one zone. m may be
// nil.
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

// listOutliers returns the service's current outliers, sorted by address.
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
