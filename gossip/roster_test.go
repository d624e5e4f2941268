package gossip

import (
	"fmt"
	"slices"
	"testing"

	"github.com/google/uuid"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestPatchedRosterEqualsARebuiltRoster(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var r roster
		byName := make(map[string]*memberRecord)
		var before, kept []*fleet.Member
		for step := range rapid.IntRange(1, 30).Draw(t, "steps") {
			for range rapid.SampledFrom([]int{0, 1, 2, maxPatchedChanges + 8}).Draw(t, "changes") {
				name := fmt.Sprint(rapid.IntRange(0, 60).Draw(t, "name"))
				id := uuid.NewSHA1(uuid.Nil, []byte(name))
				if byName[name] = (&memberRecord{Member: &fleet.Member{ID: id, Revision: uint64(step)}, hidden: rapid.Bool().Draw(t, "hidden")}); rapid.Bool().Draw(t, "forgotten") {
					delete(byName, name)
				}
				r.markChanged(name, id)
			}
			got := r.snapshot(byName)
			if want := (&roster{}).snapshot(byName); !slices.EqualFunc(got, want, (*fleet.Member).Equal) {
				t.Fatalf("the patched roster is %v, want %v", got, want)
			}
			if !slices.EqualFunc(before, kept, (*fleet.Member).Equal) {
				t.Fatal("an earlier snapshot was modified")
			}
			before, kept = got, slices.Clone(got)
			if grown := append(got, &fleet.Member{}); len(got) > 0 && &grown[0] == &got[0] {
				t.Fatal("appending to a snapshot writes to the shared array")
			}
		}
	})
}

func BenchmarkRoster(b *testing.B) {
	byName := make(map[string]*memberRecord)
	var names []string
	for i := range 10_000 {
		id := uuid.NewSHA1(uuid.Nil, fmt.Append(nil, i))
		names = append(names, id.String())
		byName[id.String()] = &memberRecord{Member: &fleet.Member{ID: id}}
	}
	var r roster
	r.snapshot(byName)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		name := names[i*7919%len(names)]
		r.markChanged(name, byName[name].ID)
		r.snapshot(byName)
	}
}
