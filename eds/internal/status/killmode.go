package status

import (
	"cmp"
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkKillModes reports the applications that systemd has stopped before "rollcall run" had drained them.
func (s *statusBuilder) checkKillModes(in Input) {
	for i, m := range latestStopsBeforeDrain(in.Snapshot) {
		s.addNote(i+1, finding.KindKillMode, client.Finding{
			Service: m.Service,
			Name:    m.Endpoint.Addr.String(),
			Since:   m.Since,
			Symptom: fmt.Sprintf("%s: %s stopped %s ago, before its drain had finished, so requests may have failed",
				m.Service, m.Endpoint.Addr, roundDuration(in.Now.Sub(m.Since))),
			Advice: fmt.Sprintf("add KillMode=mixed to the [Service] section of %s on that machine, and remove any ExecStop=",
				cmp.Or(sanitize.Clean(m.Crashes.Unit), "its unit")),
		})
	}
}

// latestStopsBeforeDrain returns the members whose application exited before its drain, unless another has left the same
// endpoint since. A stop without that report is the only evidence that the unit has been corrected.
func latestStopsBeforeDrain(snap *registry.Snapshot) (latest []*fleet.Member) {
	var reported []*fleet.Member
	for _, m := range snap.Members {
		if m.Crashes.IsBeforeDrain() && m.Quarantine == "" {
			reported = append(reported, m)
		}
	}
	if len(reported) == 0 {
		return nil
	}
	keyOf := func(m *fleet.Member) string { return m.Service + " " + m.Endpoint.Addr.String() }
	lastToLeave := make(map[string]*fleet.Member)
	for _, m := range snap.Members {
		if m.Liveness != fleet.Left {
			continue
		}
		if known := lastToLeave[keyOf(m)]; known == nil || m.Started.After(known.Started) {
			lastToLeave[keyOf(m)] = m
		}
	}
	for _, m := range reported {
		if lastToLeave[keyOf(m)] == m {
			latest = append(latest, m)
		}
	}
	return latest
}
