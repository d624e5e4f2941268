package registry

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestTrafficSplitSetsEndpointWeightsToGiveEachGroupItsShare(t *testing.T) {
	for name, lines := range map[string]string{
		"weights give each group its share until the split is removed": `
			a-e join
			e newer
			split 50
			want weight a 1024
			want weight e 4096
			split off
			want weight a 1
			want weight e 1`,
		"weights are recomputed when an endpoint dies": `
			a-e join
			de newer
			split 50
			want weight d 1536
			d dead
			want served a b c e
			want weight e 3072`,
		"a group is out of service while its share is zero": `
			a-c join
			c newer
			split 0
			want served a b
			want c healthy
			split 50
			want served a b c`,
		"one group gets all requests": `
			a-c join
			c newer
			split 100
			want served c`,
		"a drain applies within a split, but force does not override a share of zero": `
			a-c join
			c newer
			split 50
			drain a
			want served b c
			want weight c 1024
			force c
			split 0
			want served b`,
		"a new endpoint joins its group": `
			a-c join
			c newer
			split 0
			d newer
			d join
			want served a b`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

// An endpoint whose group has a share of zero reports that share as the reason why it is not served.
func TestTrafficSplitReportsTheShareOfAnEmptyGroupAsDropped(t *testing.T) {
	s := play(t, "a-d join\nd newer\nsplit 20\nd dead\n")
	svc, _ := s.snap.Find("s")
	if svc.Split.Dropped != 20_000 || !slices.Equal(svc.Split.Served, []int{0, 3}) {
		t.Errorf("the split is %+v, want the empty group's share dropped and 3 endpoints in the other group", svc.Split)
	}
	s = play(t, "a-d join\nd newer\nsplit 0\n")
	svc, _ = s.snap.Find("s")
	if got := svc.Cause(svc.Endpoints[3]); got != "version=2 gets 0 % of the requests" {
		t.Errorf("the cause is %q, want the group's share of zero", got)
	}
}

// No served endpoint has a weight of zero either.
func TestTrafficSplitNeverServesAnEndpointThatItExcludes(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		verbs := slices.Concat(everyVerb, []string{"split", "split", "newer", "newer", "warmup", "warmup"})
		randomScript(t, defaults, verbs, func(s *script) { // The script's twin also computes the weights from scratch.
			svc, _ := s.snap.Find("s")
			for _, h := range svc.Endpoints {
				if (h.Served && svc.isExcludedBySplit(h)) || (h.Served && h.Weight == 0) {
					t.Fatalf("%s is served with weight %d\n%s", nameOf(h), h.Weight, s)
				}
			}
		})
	})
}

func TestTrafficSplitReportsAProblemWhenZoneAwareRoutingDistortsItsShares(t *testing.T) {
	for _, tt := range []struct {
		zones       string // The zones of the endpoints a to f. Only e and f have version 2.
		least, most split.Share
		uneven      bool
	}{
		{"xxyyxy", 9_900, 10_100, false},
		{"xxyyxx", 9_000, 10_900, false}, // The zone without version 2 sends some requests to the other zone.
		{"xxxxyy", 15_000, 30_000, true}, // A zone with only version 2 does not keep all of its requests.
	} {
		s := play(t, "a-f join\nef newer\nsplit 10\n", func(o *Options) { o.Near = zoneaware.Zone })
		for i, zone := range tt.zones {
			m := s.members[string(rune('a'+i))]
			m.Endpoint.Locality = fleet.Locality{Region: "eu", Zone: string(zone)}
		}
		s.decide()
		svc, _ := s.snap.Find("s")
		if got := svc.Split.Shares[0]; got < tt.least || got > tt.most || svc.Split.Uneven != tt.uneven || tt.uneven != (svc.Split.Problem() != "") {
			t.Errorf("%s: %s, uneven %t: %s", tt.zones, got, svc.Split.Uneven, svc.Split.Problem())
		}
	}
}
