package probe

import (
	"maps"
	"testing"

	"pgregory.net/rapid"
)

func TestFetchingProbeResultsReturnsTheEndpointsChangedSinceTheLastFetch(t *testing.T) {
	const endpoints = 5
	rapid.Check(t, func(t *rapid.T) {
		p := New(Options{})
		copied := make(map[Key]Evidence)
		for range rapid.IntRange(1, 20).Draw(t, "syncs") {
			touched := make(map[Key]bool)
			for _, i := range rapid.SliceOfN(rapid.IntRange(0, endpoints-1), 0, 4).Draw(t, "endpoints") {
				key := target(i).Key
				touched[key] = true
				if rapid.Bool().Draw(t, "unwatched") {
					p.deleteEvidence(key)
				} else {
					p.setEvidence(key, Evidence{Verdict: rapid.SampledFrom([]Verdict{Good, Silent, Dead}).Draw(t, "verdict")})
				}
			}
			if changed := p.SyncEvidence(copied); changed == nil || !maps.Equal(changed, touched) {
				t.Fatalf("changed keys are %v, want %v", changed, touched)
			}
			if want := p.allEvidence(); !maps.Equal(copied, want) {
				t.Fatalf("the copy is %v, want %v", copied, want)
			}
		}
	})
}
