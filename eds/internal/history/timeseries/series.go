package timeseries

import (
	"math"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

const (
	Interval = 10 * time.Second // The time between two points.
	Points   = 360              // The number of points kept, which is one hour.

	pointsPerLetter = 3  // The number of points that one letter of a status bar summarizes.
	barLength       = 60 // The length of a status bar, in letters.
	lettersPerHour  = Points / pointsPerLetter
)

// serviceSeries is the last hour of one service, as one point (a sample of its requests and its state) per Interval.
// The points are in ring buffers, which use the same indexes for all services. The Store therefore keeps the index of
// the latest point, and passes it to these methods as lastIndex.
type serviceSeries struct {
	localTotal loadstats.Requests // Cumulative requests of this server's clients. Peers compute their deltas from it.
	pending    loadstats.Requests // Requests of all servers' clients since the last point.
	done       []uint32           // Completed requests per point. Nil until there is one.
	failed     []uint32           // The failed requests among them. Nil until there is one.
	callers    []CallerPoint      // Nil until an Envoy reports a request.
	states     [Points]State

	state      State // The current state.
	worst      State // The worst state since the last point.
	everServed bool  // Whether the service has ever had a served endpoint.
	outage     *outage
}

// setState records the service's current state.
func (series *serviceSeries) setState(s State) {
	series.state = s
	series.worst = max(series.worst, s)
	series.everServed = series.everServed || s == Up || s == Degraded
}

// closePoints completes the current point. If this process was paused, it spreads the requests over several points.
func (series *serviceSeries) closePoints(lastIndex, points int) {
	for i := 1; i <= points; i++ {
		index := (lastIndex + i) % Points
		part := takeShare(&series.pending, points-i+1)
		setPoint(&series.done, index, part.Done)
		setPoint(&series.failed, index, part.Failed)
		series.states[index] = series.worst
	}
	series.worst = series.state
}

// addLate spreads requests over the given number of recent points, including the current, incomplete one.
func (series *serviceSeries) addLate(n loadstats.Requests, lastIndex, points int) {
	for i := range points - 1 {
		index := (lastIndex - i + Points) % Points
		part := takeShare(&n, points-i)
		setPoint(&series.done, index, getPoint(series.done, index)+part.Done)
		setPoint(&series.failed, index, getPoint(series.failed, index)+part.Failed)
	}
	series.pending = series.pending.Plus(n)
}

// takeShare subtracts and returns one point's share of requests that span several points.
func takeShare(requests *loadstats.Requests, points int) loadstats.Requests {
	part := loadstats.Requests{Done: requests.Done / uint64(points), Failed: requests.Failed / uint64(points)}
	requests.Done = requests.Done - part.Done
	requests.Failed = requests.Failed - part.Failed
	return part
}

// setPoint sets a point in a ring, which is allocated at the first non-zero value.
func setPoint(ring *[]uint32, index int, n uint64) {
	if *ring == nil && n > 0 {
		*ring = make([]uint32, Points)
	}
	if *ring != nil {
		(*ring)[index] = uint32(min(n, math.MaxUint32))
	}
}

// getPoint returns a point from a ring, which may be nil.
func getPoint(ring []uint32, index int) uint64 {
	if ring == nil {
		return 0
	}
	return uint64(ring[index])
}

// latestPoints returns the most recent points of a ring, oldest first, or nil if the ring is nil.
func latestPoints[T any](ring []T, lastIndex, points int) []T {
	if ring == nil {
		return nil
	}
	list := make([]T, 0, points)
	if first := lastIndex + 1 - points; first < 0 {
		list = append(list, ring[first+Points:]...)
	}
	return append(list, ring[max(0, lastIndex+1-points):lastIndex+1]...)
}

// statusBar returns the last half hour as a string with the worst state of every three points. The last letter includes
// the current, incomplete point.
func (series *serviceSeries) statusBar(lastIndex int) string {
	bar := make([]byte, barLength)
	currentIndex := (lastIndex + 1) % Points
	for i := range bar {
		// Count back from the letter that contains the current point, wrapping around the ring, to the first point of
		// letter i.
		first := (currentIndex/pointsPerLetter - (barLength - 1 - i) + lettersPerHour) % lettersPerHour * pointsPerLetter
		states := series.states[first : first+pointsPerLetter]
		worst := Unknown
		if i == barLength-1 {
			states = series.states[first:currentIndex]
			worst = series.worst
		}
		for _, s := range states {
			worst = max(worst, s)
		}
		bar[i] = stateLetters[worst]
	}
	return string(bar)
}
