package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestRemedyForARenameDoesNotTurnAServiceIntoAFlag(t *testing.T) {
	drain := override.Override{Service: "--all", Endpoint: "a@m1", State: override.Drain}
	f := describeRenamedContainer(time.Now(), RenamedContainer{Override: drain, Name: "a@m1", NewName: "b@m1"})
	if want := "rollcall drain -- '--all' b@m1"; f.Then != want {
		t.Errorf("the remedy is %q, want %q", f.Then, want)
	}
}

// The container cart is pinned, and its machine m1 is drained.
func TestOutageOfAPinnedContainerOnARenamedMachineOffersOnlyAnUndoThatEndsIt(t *testing.T) {
	onMachine := func(name string) fleet.Endpoint {
		return fleet.Endpoint{
			Addr: netip.MustParseAddrPort("10.0.0.7:80"), Weight: 1, Health: fleet.Healthy,
			Tags: map[string]string{agentproto.TagContainer: "cart", agentproto.TagMachine: name},
		}
	}
	drain := override.Override{Key: override.Selection{override.WithTag + agentproto.TagMachine: "m1"}.Key(), State: override.Drain}
	undo := "rollcall undo " + drain.Key.ID()
	for name, tt := range map[string]struct {
		machine               string
		isAway, isUnwatched   bool
		wantUndo, wantPinTags bool
	}{
		"the machine has its old name":    {machine: "m1", wantUndo: true},
		"the pin still has the container": {machine: "m2", wantUndo: true, wantPinTags: true},
		"the address has no container":    {machine: "m2", isUnwatched: true, wantUndo: true},
		"the pin has lost the container":  {machine: "m2", isAway: true},
	} {
		t.Run(name, func(t *testing.T) {
			container := &fleet.Member{
				ID: uuid.UUID{1}, Role: fleet.RoleUpstream, Service: "cart", Liveness: fleet.Alive, Endpoint: onMachine(tt.machine),
				Probe: fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true}, Registered: fleet.Registered{By: "10.0.0.7", Watched: !tt.isUnwatched},
			}
			pin := override.Override{
				Service: "cart", Mode: override.Pin,
				Endpoints: []override.Endpoint{{Endpoint: onMachine("m1"), IsAway: tt.isAway}},
			}
			r := registry.New(registry.Options{})
			decide := func(overrides ...override.Override) *registry.Snapshot {
				snap, _ := r.Decide(registry.Input{Now: now, Settled: true, Members: []*fleet.Member{container}, Overrides: overrides})
				return snap
			}
			decide(pin)
			problems := Evaluate(Input{
				Now: now, Snapshot: decide(drain, pin), Envoys: []ledger.Envoy{envoySubscribedTo("edge", "cart")},
			}).Problems
			i := slices.IndexFunc(problems, func(f client.Finding) bool { return f.Kind == string(finding.KindEmpty) })
			if i < 0 {
				t.Fatalf("the problems are %+v, want an empty service", problems)
			}
			f := problems[i]
			if (f.Then == undo) != tt.wantUndo || strings.Contains(f.Text, "tags that the pin lists") != tt.wantPinTags {
				t.Errorf("the problem says %q, and then %q", f.Text, f.Then)
			}
			if (f.ThenRevokes == drain.Key.ID()) != tt.wantUndo {
				t.Errorf("the remedy %q revokes the override %q", f.Then, f.ThenRevokes)
			}
			if svc, _ := decide(pin).Find("cart"); isServing(&svc) != tt.wantUndo {
				t.Errorf("without the drain, the service has %d endpoints in service", len(svc.Served()))
			}
		})
	}
}
