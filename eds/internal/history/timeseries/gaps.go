package timeseries

import (
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

const (
	// catchUpTime is how long the counts stay unreliable after a start or a pause. A server rejects the reports of an Envoy that
	// has yet to reconnect, and the reports that a pause has held up arrive together.
	catchUpTime     = draintime.ReconnectGrace
	pointsPerMinute = int(time.Minute / Interval)
)

// coverage records when this server did not receive all reports, because it was paused or had just started.
type coverage struct {
	isGap          [Points]bool // By ring index.
	since          time.Time    // When the server finished discovering the fleet, or resumed after a pause.
	pointsSinceGap int
}

// addPoints records the given number of points after lastIndex, which began at the given time. Several at once stand for a pause.
func (c *coverage) addPoints(lastIndex, points int, began, now time.Time) {
	if points > 1 {
		c.since = now
	}
	isGap := began.Sub(c.since) < catchUpTime
	for i := 1; i <= points; i++ {
		c.isGap[(lastIndex+i)%Points] = isGap
	}
	c.pointsSinceGap++
	if isGap {
		c.pointsSinceGap = 0
	}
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

// RequestsSinceGap counts the requests that the callers of a service have made since the last gap, or those of all services if
// the name is empty. It returns nil if the last minute has no gap.
func (store *Store) RequestsSinceGap(service string) *client.RequestSample {
	store.mu.Lock()
	defer store.mu.Unlock()
	points := store.coverage.pointsSinceGap
	if points >= pointsPerMinute {
		return nil
	}
	sample := &client.RequestSample{Seconds: points * int(Interval/time.Second)}
	add := func(series *serviceSeries) {
		for _, p := range latestPoints(series.callers, store.lastIndex, points) {
			sample.Requests += uint64(p.Requests)
		}
	}
	if service == "" {
		for _, series := range store.series {
			add(series)
		}
	} else if series := store.series[service]; series != nil {
		add(series)
	}
	return sample
}
