package timeseries

import "time"

// coverage records when this server received no reports, because it was paused or had not started.
type coverage struct {
	isGap [Points]bool // By ring index.
	since time.Time    // Since when there has been no gap.
	// The latest point ended a pause. The reports that were held up arrive during the next point, and would look like a spike.
	wasPaused bool
}

// addPoints records the given number of points after lastIndex. Several at once stand for a pause.
func (c *coverage) addPoints(lastIndex, points int, now time.Time) {
	isPause := points > 1
	for i := 1; i <= points; i++ {
		c.isGap[(lastIndex+i)%Points] = isPause || c.wasPaused
	}
	if isPause {
		c.since = now
	}
	c.wasPaused = isPause
}

// Gaps returns which of the given number of recent points have no reliable request counts, as indexes into a Series. It also
// returns since when this server has been running without a pause.
func (store *Store) Gaps(points int) (indexes []int, since time.Time) {
	store.mu.Lock()
	defer store.mu.Unlock()
	for i, isGap := range latestPoints(store.coverage.isGap[:], store.lastIndex, points) {
		if isGap {
			indexes = append(indexes, i)
		}
	}
	return indexes, store.coverage.since
}
