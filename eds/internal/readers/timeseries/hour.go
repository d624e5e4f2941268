package timeseries

import (
	"math"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

const (
	Every  = 10 * time.Second // The time between two points.
	Points = 360              // The number of points kept, which is one hour.

	inLetter  = 3  // The number of points that one letter of a status bar summarizes.
	inBar     = 60 // The length of a status bar, in letters.
	ofLetters = Points / inLetter
)

// serviceSeries is the last hour of one service. Its points are in ring buffers, which use the same indexes for all
// services.
type row struct {
	own    loadstats.Requests // Cumulative requests of this server's clients. Peers compute their deltas from it.
	fresh  loadstats.Requests // Requests of all servers' clients since the last point.
	done   []uint32           // Completed requests per point. Nil until there is one.
	failed []uint32           // Failed requests per point, a subset of done. Nil until there is one.
	states [Points]State

	state  State // The current state.
	worst  State // The worst state since the last point.
	served bool  // Whether the service has ever had a served endpoint.
	outage *outage
}

// setState records the service's current state.
func (r *row) see(s State) {
	r.state, r.worst, r.served = s, max(r.worst, s), r.served || s == Up || s == Part
}

// closePoints completes the current point. If this process was paused, it spreads the requests over several points.
func (r *row) end(last, points int) {
	for i := 1; i <= points; i++ {
		place := (last + i) % Points
		part := take(&r.fresh, points-i+1)
		set(&r.done, place, part.Done)
		set(&r.failed, place, part.Failed)
		r.states[place] = r.worst
	}
	r.worst = r.state
}

// addLate spreads requests over the given number of recent points, including the current, incomplete one.
func (r *row) addLate(n loadstats.Requests, last, points int) {
	for i := range points - 1 {
		place := (last - i + Points) % Points
		part := take(&n, points-i)
		set(&r.done, place, get(r.done, place)+part.Done)
		set(&r.failed, place, get(r.failed, place)+part.Failed)
	}
	r.fresh = r.fresh.Plus(n)
}

// takeShare subtracts and returns one point's share of requests that span several points.
func take(of *loadstats.Requests, points int) loadstats.Requests {
	part := loadstats.Requests{Done: of.Done / uint64(points), Failed: of.Failed / uint64(points)}
	of.Done, of.Failed = of.Done-part.Done, of.Failed-part.Failed
	return part
}

// setPoint sets a point in a ring, which is allocated at the first non-zero value.
func set(ring *[]uint32, place int, n uint64) {
	if *ring == nil && n > 0 {
		*ring = make([]uint32, Points)
	}
	if *ring != nil {
		(*ring)[place] = uint32(min(n, math.MaxUint32))
	}
}

// getPoint returns a point from a ring, which may be nil.
func get(ring []uint32, place int) uint64 {
	if ring == nil {
		return 0
	}
	return uint64(ring[place])
}

// latestPoints returns the most recent points of a ring, oldest first, or nil if the ring is nil.
func latestOf(ring []uint32, last, points int) []uint32 {
	if ring == nil {
		return nil
	}
	list := make([]uint32, 0, points)
	if first := last + 1 - points; first < 0 {
		list = append(list, ring[first+Points:]...)
	}
	return append(list, ring[max(0, last+1-points):last+1]...)
}

// statusBar returns the last half hour as a string with the worst state of every three points. The last letter includes
// the current, incomplete point.
func (r *row) bar(last int) string {
	bar, open := make([]byte, inBar), (last+1)%Points
	for i := range bar {
		first := (open/inLetter - (inBar - 1 - i) + ofLetters) % ofLetters * inLetter
		states, worst := r.states[first:first+inLetter], Unknown
		if i == inBar-1 {
			states, worst = r.states[first:open], r.worst
		}
		for _, s := range states {
			worst = max(worst, s)
		}
		bar[i] = letters[worst]
	}
	return string(bar)
}
