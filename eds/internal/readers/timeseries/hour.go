package timeseries

import (
	"math"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

const (
	Every  = 10 * time.Second // is between two points
	Points = 360              // are kept: an hour of them

	inLetter  = 3  // points that a letter of a bar stands for
	inBar     = 60 // letters
	ofLetters = Points / inLetter
)

// row is the hour of a service. Its points are in rings, those of all services at the same places.
type row struct {
	own    loadstats.Requests // of this server's clients, since the service is known: other servers count by it
	fresh  loadstats.Requests // of all servers' clients, since the last point
	done   []uint32           // requests that ended; nil while there was none
	failed []uint32           // those of them that failed, likewise
	states [Points]State

	state  State // now
	worst  State // since the last point
	served bool  // some endpoint has
	outage *outage
}

// see notes the state of a service.
func (r *row) see(s State) {
	r.state, r.worst, r.served = s, max(r.worst, s), r.served || s == Up || s == Part
}

// end ends a point, or several where this process was paused.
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

// addLate adds requests of several points, the one that has not ended among them.
func (r *row) addLate(n loadstats.Requests, last, points int) {
	for i := range points - 1 {
		place := (last - i + Points) % Points
		part := take(&n, points-i)
		set(&r.done, place, get(r.done, place)+part.Done)
		set(&r.failed, place, get(r.failed, place)+part.Failed)
	}
	r.fresh = r.fresh.Plus(n)
}

// take takes the share of one point from requests of several.
func take(of *loadstats.Requests, points int) loadstats.Requests {
	part := loadstats.Requests{Done: of.Done / uint64(points), Failed: of.Failed / uint64(points)}
	of.Done, of.Failed = of.Done-part.Done, of.Failed-part.Failed
	return part
}

// set sets a point of a ring, which is made once there is something to keep.
func set(ring *[]uint32, place int, n uint64) {
	if *ring == nil && n > 0 {
		*ring = make([]uint32, Points)
	}
	if *ring != nil {
		(*ring)[place] = uint32(min(n, math.MaxUint32))
	}
}

// get returns a point of a ring.
func get(ring []uint32, place int) uint64 {
	if ring == nil {
		return 0
	}
	return uint64(ring[place])
}

// latestOf returns the latest points of a ring, the last one last; nil while it has none.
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

// bar returns the last half an hour, a letter for three points. The last letter has the point that has not ended.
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
