package status_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestSuggestedDrainPassesTheNewMachineNameAsTheValueOfTheFlag(t *testing.T) {
	for newName, want := range map[string]string{
		"web-1.example.org": "rollcall drain --machine web-1.example.org",
		"rack 2":            "rollcall drain --machine 'rack 2'",
	} {
		problems := status.Evaluate(status.Input{
			Now:             time.Now(),
			Snapshot:        new(registry.Snapshot),
			OverrideRenames: status.Renames{Machines: []status.RenamedMachine{{Name: "web-1", NewName: newName, IP: "10.0.0.7"}}},
		}).Problems
		if !slices.ContainsFunc(problems, func(f client.Finding) bool { return f.Then == want }) {
			t.Errorf("no problem suggests %q: %+v", want, problems)
		}
	}
}

func TestRenameIsReportedWhileOnlyTheNewNameIsInUse(t *testing.T) {
	endpoint := func(n byte, agent, machine string) *fleet.Member {
		return &fleet.Member{
			ID: uuid.UUID{n}, Role: fleet.RoleUpstream, Service: "shop", Liveness: fleet.Alive,
			Registered: fleet.Registered{By: agent, Watched: true},
			Endpoint: fleet.Endpoint{
				Addr: netip.AddrPortFrom(netip.MustParseAddr(agent), uint16(n)),
				Tags: map[string]string{agentproto.TagMachine: machine},
			},
		}
	}
	old, bystander := endpoint(1, "10.0.0.7", "web-1"), endpoint(2, "10.0.0.8", "web-2")
	successor := endpoint(3, "10.0.0.7", "web-9")
	drain := []override.Override{{Key: override.Selection{override.WithTag + agentproto.TagMachine: "web-1"}.Key(), State: override.Drain}}
	renamed := []status.RenamedMachine{{Name: "web-1", NewName: "web-9", IP: "10.0.0.7"}}
	var tracker status.RenameTracker
	for i, step := range []struct {
		members []*fleet.Member
		want    []status.RenamedMachine
	}{
		{[]*fleet.Member{old, bystander}, nil},
		{[]*fleet.Member{old, bystander, successor}, nil},
		{[]*fleet.Member{bystander, successor}, renamed},
		{[]*fleet.Member{bystander}, nil},
		{[]*fleet.Member{bystander, successor}, renamed},
		{[]*fleet.Member{old, bystander, successor}, nil},
	} {
		shop := registry.Service{Name: "shop"}
		for _, m := range step.members {
			shop.Endpoints = append(shop.Endpoints, &registry.Endpoint{Endpoint: m.Endpoint, ID: m.ID, Served: m != old})
		}
		slices.SortFunc(shop.Endpoints, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) })
		snap := &registry.Snapshot{Members: step.members, Services: []*registry.Service{new(shop)}}
		if got := tracker.Observe(snap, drain).Machines; !slices.Equal(got, step.want) {
			t.Errorf("step %d: got %v, want %v", i, got, step.want)
		}
	}
}
