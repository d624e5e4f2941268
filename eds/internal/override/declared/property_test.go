package declared

import (
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"go.etcd.io/bbolt"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// Owners apply files, and operators change overrides by hand, in any order.
// Applying the same file a second time changes nothing.
func TestApplyingAnOverridesFileKeepsOverridesWrittenByOtherUsers(t *testing.T) {
	dir, n := t.TempDir(), 0
	rapid.Check(t, func(t *rapid.T) {
		n++
		store := newStore(t, filepath.Join(dir, strconv.Itoa(n)))
		apply := func(owner string, mode Mode, wanted []override.Override) Plan {
			active, _ := store.Active()
			p := New(Input{Owner: owner, Mode: mode, Wanted: wanted, Active: active, Newest: store.Newest})
			if len(p.Conflicts) > 0 {
				return p
			}
			if _, _, err := store.EditAll(p.Edits(owner), nil); err != nil {
				t.Fatal(err)
			}
			return p
		}
		t.Repeat(map[string]func(*rapid.T){
			"apply": func(t *rapid.T) {
				owner, wanted := actors.Draw(t, "owner"), drawFile(t)
				mode := rapid.SampledFrom([]Mode{Apply, Force, Import}).Draw(t, "mode")
				before, _ := store.Active()
				p := apply(owner, mode, wanted)
				after, _ := store.Active()
				for _, o := range before {
					named := slices.ContainsFunc(wanted, func(w override.Override) bool { return w.Key == o.Key })
					if o.Actor != owner && (mode == Apply || !named) && store.Newest(o.Key).Stamp != o.Stamp {
						t.Fatalf("%s changed an override that belongs to %s: %s", owner, o.Actor, o.Name())
					}
				}
				if len(p.Conflicts) > 0 {
					if !slices.EqualFunc(before, after, func(a, b override.Override) bool { return a.Stamp == b.Stamp }) {
						t.Fatal("the active overrides changed despite a conflict")
					}
					return
				}
				if again := apply(owner, mode, wanted); len(again.Steps)+len(again.Conflicts) > 0 {
					t.Fatalf("the second plan is %+v, want no steps or conflicts", again)
				}
				if mode == Import {
					return
				}
				for _, o := range OwnedBy(owner, after) {
					if !slices.ContainsFunc(wanted, func(w override.Override) bool { return w.Key == o.Key && w.State == o.State }) {
						t.Fatalf("%s of %s is active, but is not in the file", o.State, o.Name())
					}
				}
			},
			"change by hand": func(t *rapid.T) {
				o := drawOverride(t)
				o.Revoked = rapid.Bool().Draw(t, "revoked")
				if _, _, err := store.Edit(override.Edit{Key: o.Key, Actor: actors.Draw(t, "actor"), Change: func(override.Override, bool) (override.Override, error) { return o, nil }}); err != nil {
					t.Fatal(err)
				}
			},
		})
	})
}

var actors = rapid.SampledFrom([]string{"ci", "ops", "ann"})

func drawOverride(t *rapid.T) override.Override {
	return override.Override{
		Service: "web", Endpoint: rapid.SampledFrom([]string{"10.0.0.1:80", "10.0.0.2:80", "10.0.0.3:80"}).Draw(t, "endpoint"),
		State: rapid.SampledFrom([]override.State{override.Drain, override.Force}).Draw(t, "state"),
	}
}

func drawFile(t *rapid.T) []override.Override {
	list := rapid.SliceOfNDistinct(rapid.Custom(drawOverride), 0, 3, func(o override.Override) override.Key { return o.Key }).Draw(t, "file")
	slices.SortFunc(list, func(a, b override.Override) int { return a.Compare(b.Key) })
	return list
}

func newStore(t *rapid.T, path string) *override.Store {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	store, err := override.NewStore(db, override.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return store
}
