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
	baseEjectionTime = 30 * time.Second // Length of the first ejection. Each further one is twice as long.
	maxEjectionTime  = 16 * time.Minute
	// How long suspicion lasts after the last failure report, and how long a trial lasts without requests.
	suspicionTimeout = 30 * time.Second
)

// Outlier is an endpoint that passes its health check although clients' requests to it fail. The API calls this state
// "lying".
//
// Outlier detection works from clients' load reports. An endpoint is suspected as soon as a client reports failures,
// and ejected (taken out of service) once enough clients confirm them. When the ejection ends, the endpoint goes on
// trial with a reduced weight. If its requests then succeed, it is cleared. Otherwise it is ejected again for twice as
// long.
type Outlier struct {
	Addr netip.AddrPort
	Zone fleet.Locality // The zone whose clients cannot reach the endpoint. Zero if all clients are affected.
	// The endpoint is ejected. If Zone is set, that zone's clients only use it as a last resort.
	Ejected bool
}

// outlierPhase is the stage that an endpoint has reached in outlier detection.
type outlierPhase uint8

const (
	// No longer an outlier, but remembered for a while so that the next ejection lasts longer.
	phaseCleared   outlierPhase = iota
	phaseSuspected              // Reported as failing, but still in service.
	phaseEjected                // Out of service. It gets no requests, so only a trial can show that it has recovered.
	phaseTrial                  // Back in service with a reduced weight.
)

// outlierState is the outlier detection state of one endpoint, either for the clients of one zone or, if zone is zero,
// for all clients.
type outlierState struct {
	zone        fleet.Locality
	phase       outlierPhase
	since       time.Time // When clients began to report failures.
	until       time.Time // When the phase ends. Zero while clients keep reporting failures.
	ejections   int       // Number of times that the endpoint has been ejected.
	onTrial     bool      // The endpoint is on trial, and gets a reduced weight.
	keptByLimit bool      // The endpoint stays in service because too many of the service's endpoints are outliers.
}

func (d outlierState) ejectionTime() time.Duration {
	if d.ejections == 0 {
		return 0
	}
	return min(baseEjectionTime<<min(d.ejections-1, 5), maxEjectionTime)
}

// isPhaseOver reports whether the current phase has run its time.
func (d outlierState) isPhaseOver(now time.Time) bool {
	return !d.until.IsZero() && !now.Before(d.until)
}

// clientReport is what clients currently report about an endpoint.
type clientReport struct {
	fails, works bool // Both are false if there is no report.
	confirmed    bool // Enough clients report failures to justify an ejection.
}

// countsAsFailing reports whether the endpoint counts towards the limit on how much of a service may be ejected.
func (d outlierState) countsAsFailing(now time.Time, report clientReport) bool {
	switch {
	case report.works:
		return false
	case report.fails && report.confirmed, d.phase == phaseEjected:
		return true
	default:
		return d.phase == phaseTrial && (report.fails || !d.isPhaseOver(now))
	}
}

// next returns the state that follows, given the current report. It is idempotent: a second call with the same
// arguments changes nothing.
func (d outlierState) next(now time.Time, report clientReport, mayEject bool) outlierState {
	switch {
	case d.phase == phaseCleared && report.fails:
		d.phase, d.since, d.until = phaseSuspected, now, time.Time{}
	case d.phase == phaseCleared:
		return d
	case report.works, d.phase != phaseEjected && !report.fails && d.isPhaseOver(now):
		d.phase, d.until = phaseCleared, now.Add(d.ejectionTime())
		return d
	case d.phase == phaseEjected && (d.isPhaseOver(now) || !mayEject):
		d.phase, d.until = phaseTrial, time.Time{}
	}
	switch {
	case d.phase == phaseEjected:
	case report.fails && report.confirmed && mayEject:
		d.phase, d.ejections = phaseEjected, d.ejections+1
		d.until = now.Add(d.ejectionTime())
	case report.fails:
		d.until = time.Time{}
	case d.until.IsZero():
		d.until = now.Add(suspicionTimeout)
	}
	return d
}

// outcome returns the effect of the outlier state on an endpoint that is otherwise fit to serve.
func (d outlierState) outcome() outcome {
	o := outcome{
		served:  d.phase != phaseEjected,
		lying:   d.phase != phaseCleared,
		onTrial: d.onTrial,
		since:   d.since,
	}
	switch {
	case d.phase == phaseEjected:
		o.until, o.basis = d.until, basisEjected
	case d.keptByLimit:
		o.basis = basisTooManyOutliers
	case d.phase == phaseTrial:
		o.basis = basisOnTrial
	}
	return o
}

// zoneScope returns the service's setting for zone-aware routing, or the fleet's default if it has none.
func (c *serviceCandidates) zoneScope(fleetDefault zoneaware.Scope) zoneaware.Scope {
	if s := c.overrides.settings; s != nil {
		return cmp.Or(s.Near, fleetDefault)
	}
	return fleetDefault
}

// suspect combines a candidate with its outlier state and the current report for one zone.
type suspect struct {
	*rankedCandidate
	outlierState
	report clientReport
}

// detectOutliers updates the outlier state of a service's endpoints from clients' load reports. If ejection is enabled,
// an endpoint that fails for all clients is taken out of service. Nothing is ejected if that would remove more of the
// service than the guard allows, or all of it, because a shared dependency is then the more likely cause.
func (r *Registry) detectOutliers(in *Input, c *serviceCandidates, due *earliestDeadline) {
	reports, m := in.Reports[c.name], r.states[c.name]
	isFailure := func(v loadstats.Verdict) bool { return v.Fails }
	if (m == nil || len(m.outliers) == 0) && !slices.ContainsFunc(reports, isFailure) {
		return
	}
	m = r.ensureState(c.name)
	list, usable, out := m.findSuspects(in.Now, c, func(cand *rankedCandidate) []loadstats.Verdict {
		return r.trustedReports(in.Now, m, cand, reports, due)
	})
	for _, a := range list {
		if a.zone == (fleet.Locality{}) && a.countsAsFailing(in.Now, a.report) {
			out++
		}
	}
	tooMany := out > min(int(r.maxExcludedShare()*float64(usable)), usable-1)
	m.outliers = nil
	for _, a := range list {
		mayEject := r.opts.EjectOutliers && !tooMany && !a.forced && !a.isUnprobedManual()
		if a.zone != (fleet.Locality{}) {
			mayEject = c.zoneScope(r.opts.Near).IsEnabled()
		}
		d := a.next(in.Now, a.report, mayEject)
		if a.zone == (fleet.Locality{}) && a.phase != phaseCleared && d.phase == phaseCleared {
			r.recordRecovery(c.name, a.candidate, in.Now)
		}
		if d.phase == phaseCleared && d.isPhaseOver(in.Now) {
			continue
		}
		due.add(d.until)
		d.onTrial, d.keptByLimit = d.phase == phaseTrial && mayEject, r.opts.EjectOutliers && tooMany
		if m.outliers == nil {
			m.outliers = make(map[probe.Key][]outlierState)
		}
		m.outliers[a.key] = append(m.outliers[a.key], d)
	}
}

// findSuspects returns the healthy endpoints for which clients report failures, or recently did. It also counts the
// endpoints that are fit to serve, and how many of those are damped.
func (m *serviceState) findSuspects(
	now time.Time,
	c *serviceCandidates,
	reportsOf func(*rankedCandidate) []loadstats.Verdict,
) (list []suspect, usable, waiting int) {
	for i := range c.ranked {
		cand := &c.ranked[i]
		if cand.excluded || cand.proposal.reason != reasonNone {
			continue
		}
		usable++
		if d := m.damping[cand.key.Addr]; d != nil && !cand.forced && !cand.isUnprobedManual() && d.mustWait(now) {
			waiting++
			continue
		}
		if cand.health() == StateHealthy {
			list = append(list, matchReports(cand, m.outliers[cand.key], reportsOf(cand))...)
		}
	}
	return list, usable, waiting
}

// trustedReports returns the reports about an endpoint. It ignores them for Options.ReportWindow after the endpoint
// entered its state, because they may describe the previous process at the address, or requests that failed while the
// endpoint was out of service.
func (r *Registry) trustedReports(
	now time.Time,
	m *serviceState,
	cand *rankedCandidate,
	reports []loadstats.Verdict,
	due *earliestDeadline,
) []loadstats.Verdict {
	matching, from := reportsFor(reports, cand.key.Addr), cand.base.Since.Add(r.opts.ReportWindow)
	if len(matching) == 0 || len(m.outliers[cand.key]) > 0 || !now.Before(from) {
		return matching
	}
	due.add(from)
	return nil
}

// reportsFor returns the reports about addr. The reports must be sorted by address.
func reportsFor(reports []loadstats.Verdict, addr netip.AddrPort) []loadstats.Verdict {
	from, _ := slices.BinarySearchFunc(reports, addr, func(v loadstats.Verdict, a netip.AddrPort) int {
		return v.Addr.Compare(a)
	})
	to := from
	for to < len(reports) && reports[to].Addr == addr {
		to++
	}
	return reports[from:to]
}

// matchReports pairs an endpoint's outlier states with the current reports by zone. It adds a state for each zone that
// newly reports failures.
func matchReports(cand *rankedCandidate, states []outlierState, reports []loadstats.Verdict) (list []suspect) {
	states = slices.Clip(states)
	for _, v := range reports {
		if v.Fails && !slices.ContainsFunc(states, func(d outlierState) bool { return d.zone == v.Zone }) {
			states = append(states, outlierState{zone: v.Zone})
		}
	}
	for _, d := range states {
		a := suspect{rankedCandidate: cand, outlierState: d}
		for _, v := range reports {
			if v.Zone == d.zone {
				a.report = clientReport{fails: v.Fails, works: !v.Fails, confirmed: v.Corroborated}
			}
		}
		list = append(list, a)
	}
	return list
}

// globalOutlierState returns the endpoint's outlier state for all clients, as opposed to the clients of one zone. The
// receiver may be nil.
func (m *serviceState) globalOutlierState(key probe.Key) (d outlierState) {
	if m == nil {
		return outlierState{}
	}
	for _, d := range m.outliers[key] {
		if d.zone == (fleet.Locality{}) {
			return d
		}
	}
	return outlierState{}
}

// listOutliers returns the service's current outliers, sorted by address.
func (c *serviceCandidates) listOutliers(m *serviceState) (list []Outlier) {
	if m == nil || len(m.outliers) == 0 {
		return nil
	}
	for _, cand := range c.ranked {
		for _, d := range m.outliers[cand.key] {
			if d.phase != phaseCleared && !cand.excluded {
				list = append(list, Outlier{Addr: cand.key.Addr, Zone: d.zone, Ejected: d.phase == phaseEjected})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Outlier) int { return cmp.Or(a.Addr.Compare(b.Addr), a.Zone.Compare(b.Zone)) })
	return list
}
