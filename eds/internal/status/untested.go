package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkUntestedRamps adds a note for each ramp whose group has had no request. That is never a problem, because it is
// normal for a quiet service.
func (s *statusBuilder) checkUntestedRamps(in Input) {
	notes := 0
	for _, r := range in.Ramps {
		since, isUntested := in.UntestedRamps[r.Service]
		if !isUntested {
			continue
		}
		notes++
		s.addNote(notes, finding.KindRampUntested, client.Finding{
			Service: r.Service,
			Name:    r.Split.GroupName(0),
			Since:   since.Round(time.Second),
			Command: "rollcall hosts " + shellQuote(r.Service),
			Symptom: fmt.Sprintf("%s: Envoys have reported no request to %s since counting began %s ago",
				r.Service, sanitize.Clean(r.Split.GroupName(0)), roundDuration(in.Now.Sub(since))),
			Advice: "make sure that it works before you stop the other endpoints",
		})
	}
}
