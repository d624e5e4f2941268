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
				{Service: "shop", Mode: override.Pin, Endpoints: []override.Endpoint{{Endpoint: containerAt(1, "old").Endpoint}}},
				{Service: "shop", Endpoint: "app@old", State: override.Exclude},
				{Service: "shop", Endpoint: "app@old", State: override.Drain, For: time.Hour, Until: now.Add(time.Hour)},
				{Service: "shop", Endpoint: "stopped@old", State: override.Drain},
				{Service: "shop", Endpoint: "declared@old", State: override.Drain, Owner: "ann"},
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

func TestOverrideOfTheNewNameIsCompletedWithThatOfTheOld(t *testing.T) {
	now := time.Now()
	drain, weight := override.Override{State: override.Drain}, override.Override{Weight: 5}
	briefly := func(o override.Override) override.Override {
		o.For, o.Until = time.Hour, now.Add(time.Hour)
		return o
	}
	describe := func(o *override.Override) string {
		if o == nil {
			return "nothing"
		}
		return fmt.Sprint(o.State, "/", o.Weight)
	}
	for _, tt := range []struct {
		old, own override.Override
		want     string
	}{
		{drain, weight, "drain/5, in the end drain/5"},
		{drain, briefly(drain), "drain/0, in the end drain/0"},
		{drain, briefly(weight), "drain/5, in the end drain/0"},
		{briefly(drain), weight, "drain/5, in the end /5"},
		{briefly(drain), briefly(weight), "drain/5, in the end nothing"},
		{drain, override.Override{State: override.Force}, "force/0, in the end force/0"},
	} {
		store, err := override.NewStore(databasetest.New(t), override.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for name, o := range map[string]override.Override{"app@old": tt.old, "app@new": tt.own} {
			change := func(override.Override, bool) (override.Override, error) { return o, nil }
			if _, _, err := store.Edit(override.Edit{Key: override.Key{Service: "shop", Endpoint: name}, Change: change}); err != nil {
				t.Fatal(err)
			}
		}
		before, _ := store.Active()
		atOnce := rename.WithCopies(before, []rename.Machine{{From: "old", To: "new"}})[0]
		if atOnce.State != before[0].State && atOnce.IsSameVersion(before[0]) {
			t.Error("the decision loop would not notice the change")
		}
		r := NewRenames(store, slog.New(slog.DiscardHandler))
		r.advance(&registry.Snapshot{Members: []*fleet.Member{containerAt(1, "old")}}, now)
		for _, later := range []time.Duration{0, rename.SettleTime} {
			r.advance(&registry.Snapshot{Members: []*fleet.Member{containerAt(1, "new")}}, now.Add(later))
		}
		after, _ := store.Active()
		for _, o := range append([]override.Override{atOnce}, after...) {
			if got := describe(&o) + ", in the end " + describe(o.Permanent()); got != tt.want || o.Endpoint != "app@new" {
				t.Errorf("%s has %s, want %s", o.Endpoint, got, tt.want)
			}
		}
	}
}
