package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// checkHoldSettings adds a note for each service that cannot use its setting "hold", and one note for all other services
// with the setting if no Envoy can hold their requests.
func (s *statusBuilder) checkHoldSettings(in Input) {
	var others []string
	found := 0
	for i := range in.Snapshot.Services {
		switch svc := &in.Snapshot.Services[i]; {
		case svc.Hold == "":
		case svc.HoldObstacle() != "":
			found++
			s.addNote(found, finding.KindNoHold, client.Finding{
				Service: svc.Name,
				Text:    "setting hold has no effect on " + svc.Name + ": " + svc.HoldObstacle(),
				Command: "rollcall set " + shellQuote(svc.Name),
			})
		default:
			others = append(others, svc.Name)
		}
	}
	if len(others) == 0 || !ledger.NoneCanHold(in.Envoys) {
		return
	}
	const ending = " can hold requests; " + ledger.HoldRequirement
	text := "setting hold has no effect on " + joinFirst(maxListedPerKind, others)
	s.addNote(alwaysListed, finding.KindNoHold, client.Finding{
		Text:    s.withClientsClause(text, ": no Envoy of this server"+ending, ": no connected Envoy"+ending),
		Command: "rollcall clients",
	})
}

// mergeHoldNotes removes the note that no Envoy can hold requests, if another server has an Envoy that can.
func mergeHoldNotes(notes []client.Seen, reports []Report) []client.Seen {
	if !slices.ContainsFunc(reports, func(r Report) bool { return r.CanHold }) {
		return notes
	}
	return slices.DeleteFunc(notes, func(n client.Seen) bool { return n.Kind == string(finding.KindNoHold) && n.Service == "" })
}

// mentionHolds says in the findings about an outage that its requests wait. It changes only their text, because the
// service may never come back.
func (s *statusBuilder) mentionHolds(in Input, subscribers map[string]subscriberCount) {
	if ledger.NoneCanHold(in.Envoys) {
		return
	}
	outages := []finding.Kind{finding.KindEmpty, finding.KindUnused, finding.KindSiteDown}
	for _, list := range [][]client.Finding{s.Problems, s.Notes} {
		for i := range list {
			f := &list[i]
			svc, _ := in.Snapshot.Find(f.Service)
			if !svc.RequestHold.IsActive() || !slices.Contains(outages, finding.Kind(f.Kind)) {
				continue
			}
			if f.Kind == string(finding.KindUnused) && subscribers[svc.Name].total == 0 {
				continue // The note says that no Envoy asks for the service.
			}
			clause := fmt.Sprintf("; requests will wait for up to %s", roundDuration(max(0, svc.RequestHold.Until.Sub(in.Now))))
			reword := func(text string) string { return strings.TrimSuffix(text, restartAdvice(svc.Name)) + clause }
			f.Text = s.withClientsClause("", reword(f.Text), reword(cmp.Or(s.fleetTexts[f.Text], f.Text)))
		}
	}
}
