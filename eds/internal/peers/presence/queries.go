package presence

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// reportTimeout is the silence after which an Envoy that sends reports is no longer known to run. It allows for one lost report.
const reportTimeout = 5 * client.EnvoyReportEvery / 2

// Gaps returns the missing clients of a service. An empty name selects the clients that subscribe to routes.
func (t *Tracker) Gaps(service string) (gaps barrier.Gaps) {
	now, servers := time.Now(), t.opts.Roster.Servers()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.mergeCutOff(isGap) {
		if a.Uses(service) {
			t.addCutOffGap(&gaps, a, now)
		}
	}
	for _, listed := range servers {
		s := t.servers[listed.ID]
		if isUnreachable(listed) {
			s.addEnvoyGap(&gaps, listed, now)
		}
		hasCrashed := listed.State == roster.Lost || listed.State == roster.Replaced
		if hasCrashed && s != nil && s.stranded != nil && now.Before(listed.FailoverEnd()) {
			s.addApplicationWarning(&gaps, service)
		}
	}
	return gaps
}

// isGap is false only for an Envoy that has just reported without being listed, because its list may be on the way.
func isGap(a *absence) bool { return a.verdict != unjudged || !a.Unconnected }

func (t *Tracker) addCutOffGap(gaps *barrier.Gaps, a absence, now time.Time) {
	gap := barrier.Gap{
		Text:        a.Describe() + " is cut off",
		Dismiss:     client.Subject{Kind: string(finding.KindClientCutOff), Name: a.Name()},
		FailoverEnd: a.failoverEnd,
	}
	gaps.Any = true
	switch {
	case !observed.IsCutOffProblem(a.Vanished, now):
	case !t.opts.Dismissed().Covers(gap.Dismiss.Kind, "", gap.Dismiss.Name, a.Since):
		gaps.Blocking = append(gaps.Blocking, gap)
	case now.Sub(a.Reported) < reportTimeout:
		gaps.Running = append(gaps.Running, gap)
	}
}

// addEnvoyGap adds the Envoys that have not moved from an unreachable server. s may be nil.
func (s *server) addEnvoyGap(gaps *barrier.Gaps, listed roster.Server, now time.Time) {
	// A server that has never described its clients may have some. The barrier treats it as a silent server.
	if s == nil || s.sentAt.IsZero() {
		gaps.Any = true
		return
	}
	text := s.describeStranded()
	if text == "" {
		return
	}
	gap := barrier.Gap{
		Text:    fmt.Sprintf("EDS server %s is unreachable, and %s", s.address, text),
		Dismiss: client.Subject{Kind: string(finding.KindServerUnreachable), Name: s.address.String()},
		Server:  listed.ID,
	}
	gaps.Any = true
	switch silence := now.Sub(s.lastContact); {
	case listed.State == roster.Lost && silence < observed.MissingProblemPeriod:
		gaps.Blocking = append(gaps.Blocking, gap)
	case silence < reportTimeout && s.stranded != nil && s.stranded.mayReport:
		// The next report of an Envoy that still runs makes it a gap of its own.
		gaps.Running = append(gaps.Running, gap)
	}
}

// addApplicationWarning names the gRPC applications of a service that have not moved. Nothing waits for them, because one
// that has not failed over within seconds is not going to (see gRFC A71).
func (s *server) addApplicationWarning(gaps *barrier.Gaps, service string) {
	callers := slices.DeleteFunc(slices.Clone(s.stranded.applications), func(a *absence) bool { return !a.Uses(service) })
	if len(callers) > 0 {
		gaps.Warnings = append(gaps.Warnings, fmt.Sprintf(
			"EDS server %s was lost, and %s not reached another (%s): give them one DNS name for all EDS servers",
			s.address, plural.Phrase(len(callers), "of its gRPC programs has", "of its gRPC programs have"), nameSome(callers)))
	}
}

// mergeCutOff returns one record for all selected processes of each client, oldest first. The caller must hold mu.
func (t *Tracker) mergeCutOff(include func(*absence) bool) []absence {
	merged := make(map[ledger.ClientKey]absence)
	for _, a := range t.cutOff {
		if !include(a) {
			continue
		}
		all := *a
		if other, known := merged[a.ClientKey]; known {
			all.Vanished = a.Merge(other.Vanished)
			all.failoverEnd = cmpx.Later(a.failoverEnd, other.failoverEnd)
		}
		merged[a.ClientKey] = all
	}
	return slices.SortedFunc(maps.Values(merged), func(a, b absence) int {
		return cmp.Or(a.Since.Compare(b.Since), a.ClientKey.Compare(b.ClientKey))
	})
}

// CutOff returns the clients that the status should report as cut off, oldest first.
func (t *Tracker) CutOff() (list []ledger.Vanished) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, a := range t.mergeCutOff((*absence).isReported) {
		list = append(list, a.Vanished)
	}
	return list
}

// Dead returns the Envoys that have died and have not been replaced, oldest first.
func (t *Tracker) Dead() []observed.DeadEnvoy {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.listDead()
}

// listDead implements Dead. The caller must hold mu.
func (t *Tracker) listDead() (list []observed.DeadEnvoy) {
	for _, a := range t.deaths {
		if d := a.deadEnvoy(); d.Confirmed && !t.isExcused(d) {
			list = append(list, d)
		}
	}
	slices.SortFunc(list, func(a, b observed.DeadEnvoy) int {
		return cmp.Or(a.Since.Compare(b.Since), cmp.Compare(a.Name(), b.Name()))
	})
	return list
}

// Unconnected returns the names (see ledger.ClientKey.Name) of the clients that are cut off, or that have not moved from an
// unreachable server.
func (t *Tracker) Unconnected() map[string]bool {
	servers, names := t.opts.Roster.Servers(), make(map[string]bool)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range t.mergeCutOff(isGap) {
		names[v.Name()] = true
	}
	for _, listed := range servers {
		for _, a := range t.strandedAt(listed) {
			names[a.Name()] = true
		}
	}
	return names
}

// strandedAt returns the Envoys that have not moved from a server, if it is unreachable. The caller must hold mu.
func (t *Tracker) strandedAt(listed roster.Server) []*absence {
	s := t.servers[listed.ID]
	if s == nil || s.stranded == nil || !isUnreachable(listed) || s.describeStranded() == "" {
		return nil
	}
	return s.stranded.envoys
}

// Flags returns the flags of the other servers that respond and that report them.
func (t *Tracker) Flags() (list []observed.ServerFlags) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.servers {
		if s.flags != nil && s.isRunning && time.Since(s.lastContact) < 3*idleInterval {
			list = append(list, observed.ServerFlags{Address: s.address.String(), Started: s.started, Values: s.flags})
		}
	}
	return list
}

// ClientsElsewhere returns the number of clients of the other servers that respond.
func (t *Tracker) ClientsElsewhere() (n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, s := range t.servers {
		if s.answered {
			n += s.census.Total()
		}
	}
	return n
}
