package status

import (
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// checkHoldSettings adds a note for each service that cannot use its setting "hold", and one note for all other services
// with the setting if no Envoy can hold their requests.
func (s *statusBuilder) checkHoldSettings(in Input) {
	var others []string
	found := 0
	for _, svc := range in.Snapshot.Services {
		switch {
		case svc.Hold == "":
		case svc.HoldObstacle() != "":
			found++
			s.addNote(found, finding.KindNoHold, client.Finding{
				Service: svc.Name,
				Symptom: "setting hold has no effect on " + svc.Name + ": " + svc.HoldObstacle(),
				Command: "rollcall set " + shellQuote(svc.Name),
			})
		default:
			others = append(others, svc.Name)
		}
	}
	if len(others) == 0 || !ledger.NoneCanHold(in.Envoys) {
		return
	}
	effect := "setting hold has no effect on " + joinFirst(maxListedPerKind, others)
	f := client.Finding{
		Symptom: effect + ": no Envoy of this server can hold requests",
		Advice:  ledger.HoldRequirement,
		Command: "rollcall clients",
	}
	s.wordForFleet(f, Wording{Symptom: effect + ": no connected Envoy can hold requests", Advice: f.Advice})
	s.addNote(alwaysListed, finding.KindNoHold, f)
}

// mergeHoldNotes removes the note that no Envoy can hold requests, if another server has an Envoy that can.
func mergeHoldNotes(notes []client.Seen, reports []Report) []client.Seen {
	if !slices.ContainsFunc(reports, func(r Report) bool { return r.CanHold }) {
		return notes
	}
	return slices.DeleteFunc(notes, func(n client.Seen) bool { return n.Kind == string(finding.KindNoHold) && n.Service == "" })
}
