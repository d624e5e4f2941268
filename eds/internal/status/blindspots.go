package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// This file reports where this server's own view of the fleet is incomplete.

// skippedChecksPeriod is how long a skipped health check is reported. It is shorter than the time after which the alert
// fires, so that a single burst alerts nobody.
const skippedChecksPeriod = 30 * time.Second

// checkSkippedChecks reports that this server does not check some endpoints, so that their failures may go unnoticed.
func (s *statusBuilder) checkSkippedChecks(in Input) {
	if !in.CheckSkippedAt.IsZero() && in.Now.Sub(in.CheckSkippedAt) < skippedChecksPeriod {
		s.addProblem(finding.KindChecksSkipped, client.Finding{
			Symptom: "this server has too few file descriptors and skips some health checks, so dead endpoints may keep " +
				"getting traffic",
			Advice: "raise its limit of open files (LimitNOFILE)",
		})
	}
}

// checkUnreadableMembers adds notes about the members whose metadata this server cannot use, such as an EDS server
// without a valid signature or a member of a much later release. Their service is unknown, so no other finding covers
// them.
func (s *statusBuilder) checkUnreadableMembers(in Input) {
	notes := 0
	for _, m := range in.Snapshot.Members {
		isUnreadable := m.Quarantine != "" && m.Service == ""
		if !isUnreadable || m.Liveness != fleet.Alive || in.Now.Sub(m.Since) < admissionGracePeriod {
			continue
		}
		notes++
		s.addNote(notes, finding.KindRefused, client.Finding{
			Name:    m.Gossip.String(),
			Since:   m.Since,
			Symptom: fmt.Sprintf("the member at %s is ignored: %s", m.Gossip, sanitize.Clean(m.Quarantine)),
			Command: "rollcall members",
		})
	}
}
