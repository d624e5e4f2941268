package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestRemedyForARenameDoesNotTurnAServiceIntoAFlag(t *testing.T) {
	drain := override.Override{Key: override.Key{Service: "--all", Endpoint: "a@m1"}, State: override.Drain}
	f := describeRenamedContainer(RenamedContainer{Override: drain, Name: "a@m1", NewName: "b@m1"})
	if want := "rollcall drain -- '--all' b@m1"; f.Then != want {
		t.Errorf("the remedy is %q, want %q", f.Then, want)
	}
}
