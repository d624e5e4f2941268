package api

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/history"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestRampStepsAreMarksWithTheirOwnAuthors(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	command := func(second int, action override.Action) client.Mark {
		return client.Mark{At: at(second), Service: "pay", Action: string(action), Text: string(action), Actor: "ann"}
	}
	marks := withRampSteps(
		[]client.Mark{command(300, override.RampRolledBack), command(200, override.RampContinued)},
		[]client.StateChange{
			{At: at(301), Service: "pay", State: history.RolledBack, Cause: "version=2 0%"},
			{At: at(200), Service: "pay", State: history.NextStep, Cause: "version=2 50%"},
			{At: at(100), Service: "pay", State: history.NextStep, Cause: "version=2 25%"},
		})
	var got []string
	for _, m := range marks {
		got = append(got, fmt.Sprint(m.At.Unix(), " ", m.Actor, ": ", m.Text))
	}
	want := []string{
		"300 ann: ramp rolled back to version=2 0%", "200 ann: ramp moved to version=2 50%", "100 rollcall: ramp moved to version=2 25%",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the marks are %q", got)
	}
}

func TestExpiryIsNotMarkedAsAnOperatorsChange(t *testing.T) {
	drain := override.Override{Service: "web", Endpoint: "10.0.0.1:80", State: override.Drain, Actor: "ann", Reason: "disk"}
	mark := markOf(&registry.Snapshot{}, override.AuditEntry{Action: override.Expired, Override: drain, Before: &drain})
	if mark.Actor != override.SystemActor || mark.Text != "drain 10.0.0.1:80 expired" {
		t.Errorf("the mark is %+v", mark)
	}
}
