package status

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestEnvoyWithoutListenersOrUpdatesGetsANote(t *testing.T) {
	for kind, affected := range map[finding.Kind]ledger.Client{
		finding.KindNoListener:   {Node: "edge", NamesNoListener: true},
		finding.KindClientBehind: {Node: "edge", Withheld: true},
	} {
		streams := []ledger.Client{{Node: "another"}, {Node: "edge"}, affected}
		severity, f := severityOf(Input{Envoys: ledger.Envoys(streams)}, kind)
		if severity != "note" || !strings.HasPrefix(f.Text, "Envoy edge ") {
			t.Errorf("%s is a %q with the text %q, want a note about the Envoy edge", kind, severity, f.Text)
		}
	}
}

func TestEnvoyWhoseRoutesAreWithheldGetsANoteWithTheReason(t *testing.T) {
	const reason = "it has yet to find all endpoints of admin"
	in := Input{Envoys: ledger.Envoys([]ledger.Client{{Node: "another"}, {Node: "edge", RoutesWithheld: reason}})}
	severity, f := severityOf(in, finding.KindClientBehind)
	if severity != "note" || !strings.HasPrefix(f.Text, "Envoy edge ") || !strings.Contains(f.Text, reason) {
		t.Errorf("the finding is a %q with the text %q, want a note about the Envoy edge with the reason", severity, f.Text)
	}
}
