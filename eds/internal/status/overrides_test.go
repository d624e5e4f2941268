package status

import (
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestNoteAboutAnExpirySaysWhatReturns(t *testing.T) {
	route := override.Override{
		Route: "shop", To: []override.Target{{Service: "sorry"}}, Until: now.Add(time.Minute),
		Then: &override.Override{To: []override.Target{{Service: "web"}}},
	}
	notes := Evaluate(Input{Now: now, Snapshot: settled(), Overrides: []override.Override{route}}).Notes
	if len(notes) != 1 || !strings.HasSuffix(notes[0].Text, "; the permanent route to web then returns") {
		t.Errorf("the notes are %+v", notes)
	}
}

func TestNotesAboutOverridesAgreeWithTheirCounts(t *testing.T) {
	note := func(kind finding.Kind, service string) client.Seen {
		return client.Seen{Kind: string(kind), Service: service}
	}
	current, stale, other := note(finding.KindOverridePermanent, "a"), note(finding.KindOverridePermanent, "b"), note(finding.KindUnused, "b")
	got := dropOtherOverrideNotes([]client.Seen{current, stale, other}, []client.Finding{current.Finding})
	if len(got) != 2 || got[0].Service != "a" || got[1].Kind != other.Kind {
		t.Errorf("the notes are %+v", got)
	}
}

func TestServiceWhoseListIsLostIsNotTakenForAMisspelling(t *testing.T) {
	in := Input{Now: now, Snapshot: settled(), Envoys: []ledger.Envoy{envoyInZone("", "legacy")}}
	before := Evaluate(in).AskedOnly
	in.DataLostSince = now
	if after := Evaluate(in).AskedOnly; len(before) != 1 || len(after) != 0 {
		t.Errorf("the unknown services are %v, and %v after a loss of data", before, after)
	}
}
