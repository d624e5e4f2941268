package xds

import (
	"maps"
	"slices"
	"testing"
	"time"
	"unique"

	streamv3 "github.com/envoyproxy/go-control-plane/pkg/server/stream/v3"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
)

// go-control-plane is the reference for the protocol's subscription rules.
func TestSubscriptionTrackingMatchesGoControlPlane(t *testing.T) {
	some := rapid.SliceOfN(rapid.SampledFrom([]string{"*", "a", "b", "c", "d"}), 0, 4)
	rapid.Check(t, func(t *rapid.T) {
		var s subscription
		var last nameListCache
		var want streamv3.Subscription
		delta := rapid.Bool().Draw(t, "delta")
		for i := range rapid.IntRange(1, 8).Draw(t, "requests") {
			names, before := some.Draw(t, "names"), s.names
			kept := slices.Clone(before)
			if delta {
				drop := some.Draw(t, "drop")
				s.change(&last, names, drop)
				if i == 0 {
					want = streamv3.NewDeltaSubscription(names, drop, nil, false)
				} else {
					want.UpdateResourceSubscriptions(names, drop)
				}
			} else {
				s.set(names)
				if i == 0 {
					want = streamv3.NewSotwSubscription(names, false)
				} else {
					want.SetResourceSubscription(names)
				}
			}
			if got, want := s.names.Minus(nil), slices.Sorted(maps.Keys(want.SubscribedResources())); !slices.Equal(got, want) {
				t.Fatalf("names are %q, want %q", got, want)
			}
			if s.all != want.IsWildcard() {
				t.Fatalf("wildcard is %t, want the opposite", s.all)
			}
			if !slices.Equal(before, kept) {
				t.Fatal("the previous name list was modified in place, although a watcher may still use it")
			}
			both := slices.DeleteFunc(s.names.Minus(nil), func(n string) bool { return !before.Has(n) })
			if all := slices.Sorted(slices.Values(slices.Concat(both, s.names.Minus(before)))); !slices.Equal(all, s.names.Minus(nil)) {
				t.Fatalf("Minus returned %q, want exactly the added names", s.names.Minus(before))
			}
		}
	})
}

func TestStreamsWithEqualSubscriptionsShareOneCopyOfTheResourceNames(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("a", hostA), service("b", hostA)))
	var first *unique.Handle[string]
	for transport := range transports {
		c, _ := s.ledger.Open(transport, "peer", time.Now())
		st := s.newStream(c, assignment.TypeURL)
		st.subscribed.set([]string{"b", "a"})
		if _, err := st.watchEndpoints(resources.WatchRequest{Add: []string{"b", "a"}}, func() {}); err != nil {
			t.Fatal(err)
		}
		if list := &st.watcher.Names[0]; first == nil {
			first = list
		} else if list != first {
			t.Error("a stream has its own name list, want the shared list")
		}
		if &st.subscribed.names[0] != first {
			t.Error("the subscription has a copy of the name list, want the shared list")
		}
	}
}
