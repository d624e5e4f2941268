package ledger

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestTableOfACKsBehavesLikeASortedMapUnderRandomOperations(t *testing.T) {
	names := rapid.SampledFrom([]string{"a", "b", "c", "d", "e"})
	rapid.Check(t, func(t *rapid.T) {
		var s entries
		want := make(map[string]uint64)
		for range rapid.IntRange(1, 20).Draw(t, "steps") {
			switch list := rapid.SliceOf(names).Draw(t, "names"); rapid.SampledFrom([]string{"add", "put", "remove"}).Draw(t, "do") {
			case "add":
				s.add(list, testMaxNames)
				for _, name := range list {
					want[name] += 0
				}
			case "put":
				for _, name := range list {
					s.findOrAdd(name, testMaxNames).seq++
					want[name]++
				}
			case "remove":
				s.remove(list)
				for _, name := range list {
					delete(want, name)
				}
			}
			var have []string
			for _, st := range s {
				have = append(have, st.name.Value())
				if s.find(st.name.Value()).seq != want[st.name.Value()] {
					t.Fatalf("%s has the sequence number %d, want %d", st.name.Value(), st.seq, want[st.name.Value()])
				}
			}
			if !slices.Equal(have, slices.Sorted(maps.Keys(want))) {
				t.Fatalf("the names are %v, want %v", have, want)
			}
		}
	})
}

// A drain also waits for a client that asked for more names than the default.
func TestAllResourceNamesAreTrackedWhenTheSubscriptionLimitIsRaised(t *testing.T) {
	names := make([]string, testMaxNames+1)
	for i := range names {
		names[i] = fmt.Sprintf("s%06d", i)
	}
	c, _ := New(10, len(names)).Open(TransportADS, "10.0.0.1:2", time.Now())
	c.Acks.Subscribe(names)
	if _, asked := c.Acks.lookupSeq(names[len(names)-1]); !asked {
		t.Error("the last name is not tracked, want all names tracked")
	}
}
