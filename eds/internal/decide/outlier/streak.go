package outlier

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// A quiet service has too few requests to prove that an endpoint deserves a penalty, but least request favours a failing
// endpoint all the same. This file detects failure streaks, which are much weaker evidence. A streak only makes Envoys use
// round robin, which costs little if the endpoint turns out to be fine.
//
// Streaks are measured in requests instead of in seconds, with a cumulative sum (CUSUM), so they work at any request rate.

const (
	// Each failure adds 1 to an endpoint's score, and each success subtracts this. The score therefore rises only while
	// more than two thirds of the requests fail.
	successCredit = 2

	minStreakScore = 3
	maxStreakScore = 10 // Four successes end a streak, however long it was.

	// maxStreakChance is how likely it may be that some endpoint of a service has a streak by bad luck.
	maxStreakChance = 0.001

	// assumedSuccesses is added to the requests from which a service's usual failure rate is estimated, so that one
	// failure in a very small sample does not excuse all others.
	assumedSuccesses = 10

	// streakMemory is how long a score is kept without a new failure. It is long because an endpoint of a quiet service
	// gets few requests.
	streakMemory = 5 * time.Minute
)

// streak is the state of an endpoint that has failed a request lately.
type streak struct {
	score      int
	active     bool               // The score has been too high for bad luck, and has not fallen below minStreakScore since.
	counted    loadstats.Requests // The endpoint's total requests at the last update.
	lastFailed time.Time
}

// Streaks returns the endpoints that have a failure streak, by service. The map is never modified. It is replaced before
// Changed is signalled.
func (d *Detector) Streaks() map[string][]probe.Key { return *d.onStreak.Load() }

// updateStreaks starts and ends streaks according to the latest load reports.
func (d *Detector) updateStreaks(now time.Time) {
	if d.Penalty.Counts == nil {
		return
	}
	traffic := d.Penalty.Counts.Traffic(now)
	states := make(map[string]map[probe.Key]streak)
	onStreak := make(map[string][]probe.Key)
	for _, s := range d.Snapshot().Services {
		hasFailures := traffic[s.Name].Requests.Failed > 0 || len(d.streaks[s.Name]) > 0
		if !hasFailures || !s.MayPenalize(d.Penalty.DefaultPolicy) {
			continue
		}
		states[s.Name] = d.nextStreaks(s, now)
		if keys := activeStreaks(s, states[s.Name]); len(keys) > 0 {
			onStreak[s.Name] = keys
		}
	}
	if len(onStreak) > 0 && !d.Penalty.HasDynamicEnvoys() {
		clear(onStreak)
	}
	d.streaks = states
	if !maps.EqualFunc(onStreak, d.Streaks(), slices.Equal) {
		d.onStreak.Store(&onStreak)
		d.changed.Set()
	}
}

// nextStreaks returns the new state of the endpoints of s that have failed a request lately.
func (d *Detector) nextStreaks(s registry.Service, now time.Time) map[probe.Key]streak {
	completed := d.Penalty.Counts.Completed(s.Name, now)
	next := make(map[probe.Key]streak)
	var usual loadstats.Requests // The recent requests of the endpoints with a low score.
	served := 0
	for ep := range s.EachServed() {
		served++
		counts := completed[ep.Addr]
		total := loadstats.Requests{Done: counts.AllDone, Failed: counts.AllFailed}
		st, known := d.streaks[s.Name][ep.Key()]
		switch {
		case known:
			st = st.advancedTo(total, now)
		case counts.Failed > 0:
			// Reports are by address, so the failures so far may be those of an earlier process. They count as one.
			st = streak{score: 1, counted: total, lastFailed: now}
		}
		if st.score < minStreakScore {
			usual = usual.Plus(loadstats.Requests{Done: counts.Done, Failed: counts.Failed})
		}
		// The state outlives a score of zero while the reports include a failure, so that none is counted twice.
		hasScore := st.score > 0 && now.Sub(st.lastFailed) < streakMemory
		if hasScore || counts.Failed > 0 {
			next[ep.Key()] = st
		}
	}
	usualFailureRate := float64(usual.Failed) / float64(usual.Done+assumedSuccesses)
	for key, st := range next {
		chance := float64(served) * math.Pow(usualFailureRate, float64(st.score))
		st.active = st.score >= minStreakScore && (st.active || chance <= maxStreakChance)
		next[key] = st
	}
	return next
}

// advancedTo returns s after the requests that the endpoint has completed since the last update.
func (s streak) advancedTo(total loadstats.Requests, now time.Time) streak {
	// The totals start again at zero when no client has reported the endpoint for a while.
	if total.Done < s.counted.Done || total.Failed < s.counted.Failed {
		s.counted = loadstats.Requests{}
	}
	added := total.Minus(s.counted)
	failed := int(added.Failed)
	succeeded := int(added.Done) - failed
	s.score = min(max(s.score+failed-successCredit*succeeded, 0), maxStreakScore)
	s.counted = total
	if failed > 0 {
		s.lastFailed = now
	}
	return s
}

// activeStreaks returns the endpoints of s that have a streak. It returns none if all endpoints fail, because no policy
// can help then.
func activeStreaks(s registry.Service, states map[probe.Key]streak) (keys []probe.Key) {
	allFail := true
	for ep := range s.EachServed() {
		st := states[ep.Key()]
		allFail = allFail && st.score >= minStreakScore
		if st.active {
			keys = append(keys, ep.Key())
		}
	}
	if allFail {
		return nil
	}
	return keys
}
