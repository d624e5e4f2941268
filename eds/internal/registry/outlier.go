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
	zone  fleet.Locality
	phase outlierPhase
	since time.Time // When clients began to report failures.
	// When the phase ends. Zero while clients keep reporting failures. A cleared state is forgotten at this time.
	until     time.Time
	ejections int // Number of times that the endpoint has been ejected.
	// The endpoint gets a reduced weight. In phaseTrial, this is false only if the endpoint may not be ejected.
	hasTrialWeight bool
	keptByLimit    bool // The endpoint stays in service because too many of the service's endpoints are outliers.
}

func (s outlierState) ejectionTime() time.Duration {
	if s.ejections == 0 {
		return 0
	}
	doublings := min(s.ejections-1, 5) // Five reach maxEjectionTime, and many more would overflow.
	return min(baseEjectionTime<<doublings, maxEjectionTime)
}

// isPhaseOver reports whether the current phase has run its time.
func (s outlierState) isPhaseOver(now time.Time) bool {
	return !s.until.IsZero() && !now.Before(s.until)
}

// clientReport is what clients currently report about an endpoint.
type clientReport struct {
	fails, works bool // Both are false if there is no report.
	confirmed    bool // Enough clients report failures to justify an ejection.
}

// countsAsFailing reports whether the endpoint counts towards the limit on how much of a service may be ejected.
func (s outlierState) countsAsFailing(now time.Time, report clientReport) bool {
	switch {
	case report.works:
		return false
	case report.fails && report.confirmed, s.phase == phaseEjected:
		return true
	default:
		return s.phase == phaseTrial && (report.fails || !s.isPhaseOver(now))
	}
}

// next returns the state that follows, given the current report. It is idempotent: a second call with the same
// arguments changes nothing.
//
//	From                   Event                                        To
//	cleared                Clients report failures                      suspected
//	suspected, trial       The failures are confirmed, and mayEject     ejected, for twice as long as last time
//	suspected, trial       No failure for suspicionTimeout              cleared
//	ejected                Its time is over, or mayEject is false       trial
//	any                    Clients report success                       cleared
//
// One call can take two steps, for example from cleared through suspected to ejected.
func (s outlierState) next(now time.Time, report clientReport, mayEject bool) outlierState {
	// First, begin a suspicion, clear the endpoint, or end its ejection.
	failuresHaveCeased := s.phase != phaseEjected && !report.fails && s.isPhaseOver(now)
	switch {
	case s.phase == phaseCleared && report.fails:
		s.phase = phaseSuspected
		s.since = now
		s.until = time.Time{}
	case s.phase == phaseCleared:
		return s
	case report.works, failuresHaveCeased:
		s.phase = phaseCleared
		s.until = now.Add(s.ejectionTime())
		return s
	case s.phase == phaseEjected && (s.isPhaseOver(now) || !mayEject):
		s.phase = phaseTrial
		s.until = time.Time{}
	}
	// Then, eject an endpoint that is suspected or on trial if its failures are confirmed. Otherwise its phase lasts
	// for as long as failures are reported, and for suspicionTimeout after that.
	switch {
	case s.phase == phaseEjected: // The ejection continues.
	case report.fails && report.confirmed && mayEject:
		s.phase = phaseEjected
		s.ejections++
		s.until = now.Add(s.ejectionTime())
	case report.fails:
		s.until = time.Time{}
	case s.until.IsZero():
		s.until = now.Add(suspicionTimeout)
	}
	return s
}

// outcome returns the effect of the outlier state on an endpoint that is otherwise fit to serve.
func (s outlierState) outcome() outcome {
	o := outcome{
		served:  s.phase != phaseEjected,
		lying:   s.phase != phaseCleared,
		onTrial: s.hasTrialWeight,
		since:   s.since,
	}
	switch {
	case s.phase == phaseEjected:
		o.until = s.until
		o.basis = basisEjected
	case s.keptByLimit:
		o.basis = basisTooManyOutliers
	case s.phase == phaseTrial:
		o.basis = basisOnTrial
	}
	return o
}

// zoneScope returns the service's setting for zone-aware routing, or the fleet's default if it has none.
func (svc *serviceCandidates) zoneScope(fleetDefault zoneaware.Scope) zoneaware.Scope {
	if s := svc.overrides.settings; s != nil {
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
// an endpoint that fails for all clients is taken out of service. Nothing is ejected if that would leave more than
// maxExcludedShare of the service out of service, or all of it, because a shared dependency is then the more likely
// cause.
func (r *Registry) detectOutliers(in *Input, svc *serviceCandidates, due *earliestDeadline) {
	reports := in.Reports[svc.name]
	state := r.states[svc.name]
	isFailure := func(v loadstats.Verdict) bool { return v.Fails && !v.Inconclusive }
	hasOutliers := state != nil && len(state.outliers) > 0
	if !hasOutliers && !slices.ContainsFunc(reports, isFailure) {
		return
	}
	state = r.ensureState(svc.name)
	suspects, usable, damped := state.findSuspects(in.Now, svc, func(cand *rankedCandidate) []loadstats.Verdict {
		return r.trustedReports(in.Now, state, cand, reports, due)
	})
	unavailable := damped // Damping keeps an endpoint out of service, so it counts towards the limit too.
	for _, suspected := range suspects {
		if suspected.zone == (fleet.Locality{}) && suspected.countsAsFailing(in.Now, suspected.report) {
			unavailable++
		}
	}
	ejectionLimit := min(int(r.maxExcludedShare()*float64(usable)), usable-1)
	tooMany := unavailable > ejectionLimit
	state.outliers = nil
	for _, suspected := range suspects {
		isKeptByOperator := suspected.forced || suspected.isUnprobedManual()
		mayEject := r.opts.EjectOutliers && !tooMany && !isKeptByOperator
		// An ejection for one zone only lowers the endpoint's priority there, so the limits above do not apply. It
		// needs zone-aware routing, which provides the priorities.
		isForOneZone := suspected.zone != (fleet.Locality{})
		if isForOneZone {
			mayEject = svc.zoneScope(r.opts.Near).IsEnabled()
		}
		next := suspected.next(in.Now, suspected.report, mayEject)
		hasRecovered := suspected.phase != phaseCleared && next.phase == phaseCleared
		if hasRecovered && !isForOneZone {
			r.recordRecovery(svc.name, suspected.candidate, in.Now)
		}
		if next.phase == phaseCleared && next.isPhaseOver(in.Now) {
			continue
		}
		due.add(next.until)
		next.hasTrialWeight = next.phase == phaseTrial && mayEject
		next.keptByLimit = r.opts.EjectOutliers && tooMany
		if state.outliers == nil {
			state.outliers = make(map[probe.Key][]outlierState)
		}
		state.outliers[suspected.key()] = append(state.outliers[suspected.key()], next)
	}
}

// findSuspects returns the healthy endpoints for which clients report failures, or recently did. It also counts the
// endpoints that are fit to serve, and how many of those are damped.
func (state *serviceState) findSuspects(
	now time.Time,
	svc *serviceCandidates,
	reportsOf func(*rankedCandidate) []loadstats.Verdict,
) (list []suspect, usable, damped int) {
	for i := range svc.ranked {
		cand := &svc.ranked[i]
		isFitToServe := !cand.excluded && cand.proposal.reason == reasonNone
		if !isFitToServe {
			continue
		}
		usable++
		d := state.damping[cand.base.Addr]
		mayBeDamped := d != nil && !cand.forced && !cand.isUnprobedManual()
		if mayBeDamped && d.advanceDelay(now) {
			damped++
			continue
		}
		if cand.health() == StateHealthy {
			list = append(list, matchReports(cand, state.outliers[cand.key()], reportsOf(cand))...)
		}
	}
	return list, usable, damped
}

// trustedReports returns the reports about an endpoint. It ignores them for Options.ReportWindow after the endpoint
// entered its state, because they may describe the previous process at the address, or requests that failed while the
// endpoint was out of service. An endpoint that already has an outlier state is exempt, so that the reports keep
// advancing that state.
func (r *Registry) trustedReports(
	now time.Time,
	state *serviceState,
	cand *rankedCandidate,
	reports []loadstats.Verdict,
	due *earliestDeadline,
) []loadstats.Verdict {
	matching := reportsFor(reports, cand.base.Addr)
	trustFrom := cand.base.Since.Add(r.opts.ReportWindow)
	if len(matching) == 0 || len(state.outliers[cand.key()]) > 0 || !now.Before(trustFrom) {
		return matching
	}
	due.add(trustFrom)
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
		isNew := !slices.ContainsFunc(states, func(state outlierState) bool { return state.zone == v.Zone })
		if v.Fails && !v.Inconclusive && isNew {
			states = append(states, outlierState{zone: v.Zone})
		}
	}
	for _, state := range states {
		suspected := suspect{rankedCandidate: cand, outlierState: state}
		for _, v := range reports {
			if v.Zone == state.zone && !v.Inconclusive {
				suspected.report = clientReport{fails: v.Fails, works: !v.Fails, confirmed: v.Corroborated}
			}
		}
		list = append(list, suspected)
	}
	return list
}

// globalOutlierState returns the endpoint's outlier state for all clients, as opposed to the clients of one zone. The
// receiver may be nil.
func (state *serviceState) globalOutlierState(key probe.Key) (outlier outlierState) {
	if state == nil {
		return outlierState{}
	}
	for _, outlier := range state.outliers[key] {
		if outlier.zone == (fleet.Locality{}) {
			return outlier
		}
	}
	return outlierState{}
}

// listOutliers returns the service's current outliers, sorted by address.
func (svc *serviceCandidates) listOutliers(state *serviceState) (list []Outlier) {
	if state == nil || len(state.outliers) == 0 {
		return nil
	}
	for _, cand := range svc.ranked {
		for _, outlier := range state.outliers[cand.key()] {
			if outlier.phase != phaseCleared && !cand.excluded {
				list = append(list,
					Outlier{Addr: cand.base.Addr, Zone: outlier.zone, Ejected: outlier.phase == phaseEjected})
			}
		}
	}
	slices.SortStableFunc(list, func(a, b Outlier) int { return cmp.Or(a.Addr.Compare(b.Addr), a.Zone.Compare(b.Zone)) })
	return list
}
