package status

import (
	"cmp"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// Restore says that this server's data was replaced with an older copy, and that no operator has dismissed it yet.
type Restore struct {
	Since        time.Time
	BackupMadeAt time.Time // Zero if files were copied back without `rollcall restore`.
	RevealedBy   string    // If files were copied back, the machine that has a newer gossip key than this server.
	Admitted     []string  // The names of the machines that have been let in since, unless they are revoked.
}

// maxAdmittedListed limits the names in the text of a KindRestored finding.
const maxAdmittedListed = 50

// checkRestore reports a restore. The server cannot know which revocations it has lost, so it lists every machine that
// it has let in.
func (s *statusBuilder) checkRestore(r *Restore) {
	if r == nil {
		return
	}
	cause := "its data was restored from a backup"
	switch {
	case !r.BackupMadeAt.IsZero():
		cause = "its data was restored from a backup of " + r.BackupMadeAt.UTC().Format(time.DateTime) + " UTC"
	case r.RevealedBy != "":
		cause = "its data seems to be an old copy, because the machine " + r.RevealedBy + " has a newer gossip key"
	}
	admitted := cmp.Or(joinFirst(maxAdmittedListed, r.Admitted), "none yet")
	s.addProblem(finding.KindRestored, dismissible(finding.KindRestored, client.Finding{
		Symptom: cause,
		Advice: "later revocations may be lost, so repeat them before you dismiss this; " +
			"until then, operators' machines cannot make changes, so use an EDS server's machine; " +
			"machines that have been let back in: " + admitted,
		Since:   r.Since,
		Command: "rollcall machines",
	}))
}
