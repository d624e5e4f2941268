package status_test

import (
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestSuggestedDrainPassesTheNewMachineNameAsTheValueOfTheFlag(t *testing.T) {
	for newName, want := range map[string]string{
		"web-1.example.org": "rollcall drain --machine web-1.example.org",
		"rack 2":            "rollcall drain --machine 'rack 2'",
	} {
		problems := status.Evaluate(status.Input{
			Now:             time.Now(),
			Snapshot:        new(registry.Snapshot),
			RenamedMachines: []status.RenamedMachine{{Name: "web-1", NewName: newName, IP: "10.0.0.7"}},
		}).Problems
		if !slices.ContainsFunc(problems, func(f client.Finding) bool { return f.Then == want }) {
			t.Errorf("no problem suggests %q: %+v", want, problems)
		}
	}
}
