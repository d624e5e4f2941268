package operator

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestRevocationListsOnlyTheMachinesInvitationsAndDrains(t *testing.T) {
	survey := revocationSurvey{
		invitations: []client.OpenInvitation{{ID: "used"}, {ID: "created", CreatedBy: "web-1"}, {ID: "unrelated"}},
		overrides: []client.Override{
			{ID: "address", State: client.Drain, Selector: client.Selector{"ip": "10.0.0.7"}},
			{ID: "name", State: client.Drain, Selector: client.Selector{machineCondition: "web-1"}},
			{ID: "endpoint", State: client.Exclude, Service: "web", Host: "10.0.0.7:80"},
			{ID: "elsewhere", State: client.Drain, Service: "web", Host: "10.0.0.70:80"},
			{ID: "zone", State: client.Drain, Selector: client.Selector{"zone": "a"}},
			{ID: "weight", Weight: 2, Service: "web", Host: "10.0.0.7:80"},
		},
		isIncomplete: true,
	}
	got := survey.warnings(client.Machine{Name: "web-1", Address: "10.0.0.7", Invitation: "used of eds-1"})
	want := []string{"used is cancelled", "created is cancelled", "undo address", "undo name", "undo endpoint", "not every"}
	if len(got) != len(want) {
		t.Fatalf("the warnings are %q", got)
	}
	for i := range want {
		if !strings.Contains(got[i], want[i]) {
			t.Errorf("%q does not say %q", got[i], want[i])
		}
	}
}
