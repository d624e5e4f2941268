package reconcile

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/rename"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func containerAt(id byte, machine string) *fleet.Member {
	return &fleet.Member{
		ID: uuid.UUID{id}, Service: "shop", Liveness: fleet.Alive, Registered: fleet.Registered{Watched: true},
		Endpoint: fleet.Endpoint{
			Addr: netip.MustParseAddrPort("10.0.0.1:80"), Weight: 1, Health: fleet.Healthy,
			Tags: map[string]string{"machine": machine, "container": "app"},
		},
	}
}

func TestOverridesFollowOnlyAMachineThatWasSeenToChangeItsName(t *testing.T) {
	unchanged := []string{"tag.machine=old drain", "pin at old", "app@old drain, then exclude", "declared@old drain", "stopped@old drain"}
	for name, tt := range map[string]struct {
		after []*fleet.Member
		want  []string
	}{
		"renamed": {[]*fleet.Member{containerAt(1, "new")}, []string{
			"tag.machine=new drain", "pin at new", "app@new drain, then exclude", "declared@new drain", "declared@old drain", "stopped@new drain",
		}},
		"another machine has the old name too": {[]*fleet.Member{containerAt(1, "new"), containerAt(2, "old")}, slices.Concat(unchanged, []string{
			"tag.machine=new drain", "app@new drain, then exclude", "declared@new drain", "stopped@new drain",
		})},
		"replaced at the same address": {[]*fleet.Member{containerAt(2, "new")}, unchanged},
	} {
		t.Run(name, func(t *testing.T) {
			store, err := override.NewStore(databasetest.New(t), override.Options{})
			if err != nil {
				t.Fatal(err)
			}
			now := time.Now()
			for _, o := range []override.Override{
				{Key: override.Selection{"tag.machine": "old"}.Key(), State: override.Drain},
				{Key: override.Key{Service: "shop"}, Mode: override.Pin, Endpoints: []override.Endpoint{{Endpoint: containerAt(1, "old").Endpoint}}},
				{Key: override.Key{Service: "shop", Endpoint: "app@old"}, State: override.Exclude},
				{Key: override.Key{Service: "shop", Endpoint: "app@old"}, State: override.Drain, For: time.Hour, Until: now.Add(time.Hour)},
				{Key: override.Key{Service: "shop", Endpoint: "stopped@old"}, State: override.Drain},
				{Key: override.Key{Service: "shop", Endpoint: "declared@old"}, State: override.Drain, Owner: "ann"},
			} {
				change := func(override.Override, bool) (override.Override, error) { return o, nil }
				if _, _, err := store.Edit(override.Edit{Key: o.Key, Actor: "ann", SetOwner: o.Owner != "", Change: change}); err != nil {
					t.Fatal(err)
				}
			}
			r := NewRenames(store, slog.New(slog.DiscardHandler))
			r.advance(&registry.Snapshot{Members: []*fleet.Member{containerAt(1, "old")}}, now)
			for _, later := range []time.Duration{0, rename.SettleTime} {
				r.advance(&registry.Snapshot{Members: tt.after}, now.Add(later))
			}

			active, _ := store.Active()
			var got []string
			for _, o := range active {
				text := fmt.Sprint(o.Endpoint, " ", o.State)
				if o.Mode == override.Pin {
					text = "pin at " + o.Endpoints[0].Tags["machine"]
				}
				if o.Then != nil {
					text += fmt.Sprint(", then ", o.Then.State)
				}
				got = append(got, text)
			}
			if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(tt.want))) {
				t.Errorf("the overrides are %q, want %q", got, tt.want)
			}
		})
	}
}
