package zoneaware

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// groups parses strings of the form "region/zone count" into groups whose endpoints have a weight of 1. A leading "!"
// marks a group that the client cannot reach.
func groups(t *testing.T, list ...string) []Group {
	t.Helper()
	out := make([]Group, len(list))
	for i, s := range list {
		place, n, _ := strings.Cut(s, " ")
		place, out[i].Unreachable = strings.CutPrefix(place, "!")
		out[i].Region, out[i].Zone, _ = strings.Cut(place, "/")
		if _, err := fmt.Sscan(n, &out[i].Endpoints); err != nil {
			t.Fatal(err)
		}
		out[i].Weight = uint64(out[i].Endpoints)
	}
	return out
}

func TestClientPrefersEndpointsInItsZoneThenInItsRegion(t *testing.T) {
	tests := []struct {
		name   string
		scope  Scope
		client string
		groups []string
		want   string // "priority:percent" for each group, or empty if no group is preferred.
	}{
		{"zone, region, rest", Zone, "eu/a", []string{"eu/a 5", "eu/b 5", "us/a 4", "us/b 1"}, "0:100 1:100 2:80 2:20"},
		{"no other zone in the region", Zone, "eu/a", []string{"eu/a 5", "us/a 5"}, "0:100 1:100"},
		{"no endpoint in the zone", Zone, "eu/c", []string{"eu/a 5", "eu/b 5", "us/a 5"}, "0:50 0:50 1:100"},
		{"no endpoint in the region", Zone, "asia/a", []string{"eu/a 5", "us/a 5"}, ""},
		{"all endpoints in the zone", Zone, "eu/a", []string{"eu/a 5"}, ""},
		{"region first", Region, "eu/a", []string{"eu/a 5", "eu/b 5", "us/a 5"}, "0:50 0:50 1:100"},
		{"off", Off, "eu/a", []string{"eu/a 5", "us/a 5"}, ""},
		{"client without a locality", Zone, "/", []string{"eu/a 5", "us/a 5", "/ 5"}, ""},
		{"zones without regions", Zone, "/a", []string{"/a 5", "/b 5"}, "0:100 1:100"},
		{"endpoints without a locality are remote", Zone, "eu/a", []string{"eu/a 1", "/ 3"}, "0:100 1:100"},
		{"endpoints without a locality, client without a region", Zone, "/a", []string{"/a 1", "/b 1", "/ 3"}, "0:50 0:50 1:100"},
		{"a small region spills to endpoints without a locality", Region, "eu/a", []string{"eu/a 1", "/ 1"}, "0:50 0:50"},
		{"half of a fair share is enough", Zone, "eu/a", []string{"eu/a 4", "eu/b 10", "eu/c 10"}, "0:100 1:50 1:50"},
		{"9 of 10 are dead", Zone, "eu/a", []string{"eu/a 1", "eu/b 10", "eu/c 10"}, "0:28 0:35 0:35"},
		{"a single local endpoint keeps half", Zone, "eu/a", []string{"eu/a 1", "eu/b 1"}, "0:50 0:50"},
		{"spill-over stays in the region", Zone, "eu/a", []string{"eu/a 1", "eu/b 1", "us/a 100"}, "0:50 0:50 1:100"},
		{"a region that is too small", Region, "eu/a", []string{"eu/a 1", "eu/b 1", "us/a 18"}, "0:20 0:20 0:60"},
		{"the zone's endpoints are leaving", Zone, "eu/a", []string{"eu/a 0", "eu/b 5", "us/a 5"}, "0:0 0:100 1:100"},
		{"the region's other endpoints are leaving", Zone, "eu/a", []string{"eu/a 5", "eu/b 0", "us/a 5"}, "0:100 0:0 1:100"},
		{"a local endpoint is unreachable", Zone, "eu/a", []string{"eu/a 4", "!eu/a 1", "eu/b 5", "us/a 5"}, "0:100 3:100 1:100 2:100"},
		{"an endpoint in another zone is unreachable", Zone, "eu/a", []string{"eu/a 5", "eu/b 4", "!eu/b 1"}, "0:100 1:100 2:100"},
		{"the client's whole zone is unreachable", Zone, "eu/a", []string{"!eu/a 5", "eu/b 5"}, "1:100 0:100"},
		{"too few local endpoints are reachable", Zone, "eu/a", []string{"eu/a 1", "!eu/a 9", "eu/b 10", "eu/c 10"}, "0:28 1:100 0:35 0:35"},
		{"every endpoint is unreachable", Zone, "eu/a", []string{"!eu/a 5", "!eu/b 5"}, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := Client{Scope: tt.scope}
			c.Region, c.Zone, _ = strings.Cut(tt.client, "/")
			var got []string
			for _, p := range c.Placements(groups(t, tt.groups...)) {
				got = append(got, fmt.Sprintf("%d:%d", p.Priority, p.Weight*100/totalWeight))
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("the placements are %v, want %s", got, tt.want)
			}
		})
	}
}

func anyLocality(t *rapid.T) fleet.Locality {
	return fleet.Locality{Region: rapid.SampledFrom([]string{"", "eu", "us"}).Draw(t, "region"), Zone: rapid.SampledFrom([]string{"", "a", "b", "c"}).Draw(t, "zone")}
}

func anyGroups(t *rapid.T) []Group {
	return rapid.SliceOfNDistinct(rapid.Custom(func(t *rapid.T) Group {
		n := rapid.IntRange(0, 20).Draw(t, "endpoints")
		return Group{anyLocality(t), rapid.IntRange(0, 5).Draw(t, "unreached") == 0, n, uint64(n * rapid.SampledFrom([]int{1, 3, fleet.MaxWeight}).Draw(t, "weight"))}
	}), 0, 12, func(g Group) fleet.Locality { return g.Locality }).Draw(t, "groups")
}

func anyClient(t *rapid.T) Client {
	return Client{rapid.SampledFrom([]Scope{Off, Region, Zone}).Draw(t, "scope"), anyLocality(t)}
}

// gRPC clients reject an assignment with a gap between its priorities, and do not see endpoints
// that are leaving.
func TestLocalityPrioritiesAreNumberedWithoutGaps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups := anyGroups(t)
		sums, last := make(map[uint32]uint64), uint32(0)
		for i, p := range anyClient(t).Placements(groups) {
			if p.Weight == 0 {
				t.Fatalf("%v has no weight", groups[i])
			}
			if last = max(last, p.Priority); groups[i].Endpoints > 0 {
				sums[p.Priority] += uint64(p.Weight)
			}
		}
		for p := range last + 1 {
			if (len(sums) > 0 && sums[p] == 0) || sums[p] > math.MaxInt32 {
				t.Fatalf("priority %d has a weight of %d, want 1 to MaxInt32: %v", p, sums[p], groups)
			}
		}
	})
}

func TestEmptyLocalitiesDoNotAffectThePriorityOrWeightOfOtherLocalities(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, c := anyGroups(t), anyClient(t)
		left := slices.DeleteFunc(slices.Clone(groups), func(g Group) bool { return g.Endpoints == 0 })
		var before []Placement
		for i, p := range c.Placements(groups) {
			if groups[i].Endpoints > 0 {
				before = append(before, p)
			}
		}
		if after := c.Placements(left); !slices.Equal(before, after) {
			t.Fatalf("the placements changed from %v to %v, want no change: %v", before, after, groups)
		}
	})
}

// ownShare returns the traffic that a client sends to its own zone or region, out of totalWeight.
func ownShare(c Client, groups []Group) (share uint64) {
	for i, p := range c.Placements(groups) {
		if p.Priority == 0 && groups[i].Endpoints > 0 && c.distance(groups[i]) == local {
			share += uint64(p.Weight)
		}
	}
	return share
}

func TestShareOfSameZoneTrafficNeverGrowsWhenTheZoneLosesAnEndpoint(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := Client{Scope: Zone, Region: "eu", Zone: "a"}
		n, others := rapid.IntRange(1, 30).Draw(t, "own"), rapid.IntRange(1, 30).Draw(t, "others")
		at := func(n int) []Group {
			return []Group{
				{c.Locality, false, n, uint64(n)}, {fleet.Locality{Region: "eu", Zone: "b"}, false, others, uint64(others)},
				{fleet.Locality{Region: "us", Zone: "a"}, false, 5, 5},
			}
		}
		before, after := ownShare(c, at(n)), ownShare(c, at(n-1))
		if after > before {
			t.Fatalf("%d endpoints keep a share of %d and %d keep %d, want no increase", n, before, n-1, after)
		}
	})
}

// If every zone has the same number of clients, an endpoint receives from its own zone at most twice the traffic that
// it would receive from an even distribution.
func TestZonePreferenceSendsAnEndpointAtMostTwiceItsFairShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups := make([]Group, rapid.IntRange(2, 5).Draw(t, "zones"))
		total := 0
		for i := range groups {
			n := rapid.IntRange(1, 30).Draw(t, "endpoints")
			groups[i] = Group{fleet.Locality{Region: "eu", Zone: string(rune('a' + i))}, false, n, uint64(n)}
			total += n
		}
		c := Client{Scope: Zone, Locality: groups[0].Locality}
		load := float64(ownShare(c, groups)) / totalWeight / float64(len(groups)) / float64(groups[0].Endpoints)
		if fair := 1 / float64(total); load > 2.001*fair {
			t.Fatalf("the load is %.3f, or %.1f times the fair share, want at most twice: %v", load, load/fair, groups)
		}
	})
}

// Clients report their own locality, so arbitrary values must not create an unlimited number of distinct assignments.
func TestNormalizingTheClientLocalityDoesNotChangeLocalityPrioritiesOrWeights(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		groups, c := anyGroups(t), anyClient(t)
		normalized := c.Normalize(groups)
		if !slices.Equal(c.Placements(groups), normalized.Placements(groups)) {
			t.Fatalf("the client %v and its normalized form %v have different placements", c, normalized)
		}
		known := slices.ContainsFunc(groups, func(g Group) bool {
			return g.Unreachable || g.Locality == normalized.Locality || (normalized.Zone == "" && g.Region == normalized.Region)
		})
		if normalized.HasPreference() && !known {
			t.Fatalf("the normalized client %v prefers a locality that is not in %v", normalized, groups)
		}
	})
}
