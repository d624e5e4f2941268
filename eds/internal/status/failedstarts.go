package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkFailedStarts reports the applications that "rollcall run" has given up on because they did not become
// healthy. They count as crash loops, because a service manager usually starts them again and again. A failure becomes
// a note once it has not recurred for lossProblemPeriod.
func (s *statusBuilder) checkFailedStarts(in Input) {
	notes := 0
	for _, m := range latestFailedStarts(in.Snapshot) {
		svc, _ := in.Snapshot.Find(m.Service)
		if hasStartedSince(&svc, m) {
			continue
		}
		age := in.Now.Sub(m.Since)
		f := dismissible(finding.KindCrashLoop, client.Finding{
			Service: m.Service,
			Name:    m.Endpoint.Addr.String(),
			Since:   m.Since,
			Symptom: fmt.Sprintf("%s: %s failed to start %s ago: %s",
				m.Service, m.Endpoint.Addr, roundDuration(age), registry.DescribeCrashes(m.Crashes)),
			Command: whyCommand(m.Service, m.Endpoint.Addr),
		})
		if unit := sanitize.Clean(m.Crashes.Unit); unit != "" {
			f.Advice = fmt.Sprintf("see its log with `journalctl -u %s` on that machine", shellQuote(unit))
		}
		if age >= lossProblemPeriod {
			notes++
			s.addNote(notes, finding.KindCrashLoop, f)
			continue
		}
		s.addProblem(finding.KindCrashLoop, f)
		hasAnotherCause := slices.ContainsFunc(s.causes.downByService[m.Service], func(d downEndpoint) bool {
			return !d.Crashes.IsFailedStart()
		})
		if !hasAnotherCause {
			s.attribute(findingKey(string(finding.KindCrashLoop), f.Service, f.Name), func(effect *client.Finding) bool {
				return effect.Service == m.Service && isAboutLostEndpoints(effect)
			})
		}
	}
}

// latestFailedStarts returns, for each endpoint whose start has failed, the member that tried last.
func latestFailedStarts(snap *registry.Snapshot) (latest []*fleet.Member) {
	indexes := make(map[string]int) // Positions in latest, by service and address.
	for _, m := range snap.Members {
		if !m.Crashes.IsFailedStart() || m.Quarantine != "" {
			continue
		}
		key := m.Service + " " + m.Endpoint.Addr.String()
		i, known := indexes[key]
		switch {
		case !known:
			indexes[key] = len(latest)
			latest = append(latest, m)
		case m.Started.After(latest[i].Started):
			latest[i] = m
		}
	}
	return latest
}

// hasStartedSince reports whether a later process has taken the place of a member whose start failed. One that works
// may have any port on the same machine, because the port may have been the mistake.
func hasStartedSince(svc *registry.Service, failed *fleet.Member) bool {
	for e := range svc.Each() {
		isLater := e.Started.After(failed.Started) && e.Addr.Addr() == failed.Endpoint.Addr.Addr()
		hasWorked := e.Crashes == nil || !e.Crashes.NeverHealthy
		if isLater && (hasWorked || e.Addr == failed.Endpoint.Addr) {
			return true
		}
	}
	return false
}
