package status

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

func TestRouteConflictOffersACommandForEachService(t *testing.T) {
	const reason = "staging was not granted the route *.example.org: shop has it"
	for isNextInLine, want := range map[bool]string{
		false: reason,
		true: reason + "; staging serves the route while no copy of shop is running, and keeps it after 10 minutes; " +
			"to settle this, remove one of the claims, or run either `rollcall route set '*.example.org' shop` or " +
			"`rollcall route set '*.example.org' staging`",
	} {
		snap := settled()
		snap.Routes = &route.Table{Conflicts: []route.Conflict{{
			Host: "*.example.org", Prefix: "/",
			Service:      "staging",
			HeldBy:       "shop",
			Reason:       "shop has it",
			IsNextInLine: isNextInLine,
		}}}
		if problems := Evaluate(Input{Snapshot: snap}).Problems; len(problems) != 1 || problems[0].Text != want {
			t.Errorf("the problems are %+v, want %q", problems, want)
		}
	}
}

func TestRemedyForARouteConflictDoesNotTurnAServiceNameIntoAFlag(t *testing.T) {
	text := adviseOnRouteConflict(route.Conflict{Host: "h", Prefix: "/", HeldBy: "--yes", IsNextInLine: true})
	if want := "`rollcall route set -- h --yes`"; !strings.Contains(text, want) {
		t.Errorf("the text is %q, want it to contain %s", text, want)
	}
}

func TestStatusSaysThatAStandInServesARoute(t *testing.T) {
	snap := settled()
	snap.Routes = &route.Table{StandIns: []route.Conflict{{Host: "h", Prefix: "/", Service: "blog", HeldBy: "chat"}}}
	const want = "blog serves the route h while no copy of chat is running, and keeps it unless chat returns within 10 minutes " +
		"of its stop; to give it back, run `rollcall route set h chat`"
	if notes := Evaluate(Input{Snapshot: snap}).Notes; len(notes) != 1 || notes[0].Text != want {
		t.Errorf("the notes are %+v, want %q", notes, want)
	}
}
