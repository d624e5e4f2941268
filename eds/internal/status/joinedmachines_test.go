package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

func TestKeyRotationIsANoteUntilItIsOverdue(t *testing.T) {
	began, member := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC), uuid.UUID{7}
	machines := JoinedMachines{Rotation: KeyRotation{Revoked: []string{"web-1"}, Since: began, Key: "3f2a", Holdups: []RotationHoldup{
		{Member: member, Address: netip.MustParseAddr("10.0.0.8"), Machines: []string{"web-2"}, Answered: true},
	}}}
	const want = " at 10.0.0.8 (machine web-2), which lacks the new key"

	early := Evaluate(Input{Now: began.Add(time.Minute), Snapshot: settled(), JoinedMachines: machines})
	if len(early.Problems) != 0 || len(early.Notes) != 1 || early.Notes[0].Kind != "revoking" ||
		!strings.Contains(early.Notes[0].Text, member.String()+want) {
		t.Errorf("after a minute, the problems are %+v and the notes %+v", early.Problems, early.Notes)
	}
	late := Evaluate(Input{Now: began.Add(time.Hour), Snapshot: settled(), JoinedMachines: machines})
	if len(late.Problems) != 1 || late.Problems[0].Then != "rollcall keys use 3f2a --without "+member.String() {
		t.Errorf("after an hour, the problems are %+v", late.Problems)
	}
}
