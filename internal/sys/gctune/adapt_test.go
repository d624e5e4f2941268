package gctune

import "testing"

const mb = 1 << 20

func TestLargeHeapHasLessRoomAndLeastAtRest(t *testing.T) {
	for name, c := range map[string]struct {
		live, eachSecond uint64
		want             int
	}{
		"small, at rest": {20 * mb, 0, serverGCPercent}, "small and busy": {60 * mb, 500 * mb, serverGCPercent},
		"large and busy": {500 * mb, 100 * mb, minBusyPercent}, "very large and busy": {3001 * mb, 100 * mb, minBusyPercent}, "large, at rest": {500 * mb, mb, percentStep},
	} {
		var r headroom
		allocated := uint64(5000 * mb) // while it was filled
		got := r.update(c.live, allocated)
		for range 2 * idleSamples {
			allocated += c.eachSecond
			got = r.update(c.live, allocated)
		}
		if got != c.want {
			t.Errorf("%s: it may grow by %d %%, want %d", name, got, c.want)
		}
		if got := r.update(c.live, allocated+c.live+100*mb); got < minBusyPercent {
			t.Errorf("%s: it may grow by %d %% when there is work again", name, got)
		}
	}
}

// Each time that it comes to rest costs a collection.
func TestHeapDoesNotComeToRestBetweenChangesThatFollowEachOther(t *testing.T) {
	var r headroom
	for second := range uint64(10 * idleSamples) {
		if got := r.update(500*mb, second/5*30*mb); got != minBusyPercent {
			t.Fatalf("after %d s it may grow by %d %%", second, got)
		}
	}
}
