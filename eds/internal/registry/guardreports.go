package registry

import (
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// applyGuardReports lets clients' load reports overrule the guard for single endpoints. The guard keeps endpoints in
// service on the assumption that only this server cannot reach them. If all of the clients' requests to such an
// endpoint fail too, the assumption is wrong. The endpoint is then removed, provided that another endpoint answers.
//
// Unlike outlier detection, this needs neither several clients nor many requests, because the probes have already
// failed independently. Envoy's own outlier detection also leaves very few failed requests to report.
//
// A removed endpoint gets no more requests, so the removal outlasts the reports. It ends if a client reports a success
// after all, or if the service has no other endpoint left. Until it answers a probe, the endpoint still counts towards
// the guard's threshold, so that the guard goes on holding the others. Reports never remove a contradicted endpoint,
// because it is known to be alive.
func (r *Registry) applyGuardReports(in *Input, svc *serviceCandidates) {
	state := r.states[svc.name]
	if state == nil || len(state.silences) == 0 {
		return
	}
	others := svc.reachability()
	mayRemove := state.guard.active && !state.guard.isSuspended() && others == someAnswering
	for _, cand := range svc.ranked {
		if !cand.silence.isGuarded() {
			continue
		}
		switch fails, works := requestOutcome(in.Reports[svc.name], cand.base.Addr); {
		case works || others == noneUsable:
			cand.silence.failsRequests = false
		case fails && mayRemove:
			cand.silence.failsRequests = true
		}
	}
}

// requestOutcome reports whether all recent requests to addr have failed, or some have succeeded, from any zone. Both
// results are false if there were no requests.
func requestOutcome(reports []loadstats.Verdict, addr netip.AddrPort) (fails, works bool) {
	reports = reportsFor(reports, addr)
	i := slices.IndexFunc(reports, func(v loadstats.Verdict) bool { return v.Zone == fleet.Locality{} })
	if i < 0 {
		return false, false
	}
	return reports[i].Fails, !reports[i].Fails
}

// isGuarded reports whether the guard holds the endpoint, or would hold it if clients had not reported failures. s may
// be nil.
func (s *silenceState) isGuarded() bool { return s != nil && s.held && !s.contradicted }

// listGuarded returns the addresses of the guarded endpoints, and reports whether clients' reports have removed any.
func (svc *serviceCandidates) listGuarded() (addrs []netip.AddrPort, anyRemoved bool) {
	for _, cand := range svc.ranked {
		if cand.silence.isGuarded() && !cand.excluded {
			addrs, anyRemoved = append(addrs, cand.base.Addr), anyRemoved || cand.silence.failsRequests
		}
	}
	return addrs, anyRemoved
}
