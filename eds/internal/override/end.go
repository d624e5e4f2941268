package override

import "time"

// wallClockPollInterval is the longest wait between two checks for expired overrides. Polling is needed because
// somebody may set the wall clock.
const lookEvery = 30 * time.Second

// expiryTolerance is how far the monotonic deadline may drift from Until before EndsAt stops returning Until.
const closeEnough = 2 * time.Second

// startClocks anchors o's duration and ramp to this server's monotonic clock. A replication message carries the
// remaining time as the sender measured it. If that is missing, as in a record from disk, the wall clock determines the
// remaining time. It never exceeds the full duration.
func (o Override) begin(now time.Time) Override {
	if o.ramps() {
		age := o.Age
		if age <= 0 {
			age = max(now.Sub(o.Since), 0)
		}
		o.Age, o.began = 0, now.Add(-age)
	}
	left := o.Left
	o.Left, o.end = 0, time.Time{}
	if o.For <= 0 || o.Until.IsZero() || o.Revoked {
		o.For = 0
		return o
	}
	if left == 0 {
		left = o.Until.Sub(now)
	}
	o.end = now.Add(min(left, o.For))
	return o
}

// withRemaining returns o with Remaining and Age filled in, for sending to another server.
func (o Override) withLeft(now time.Time) Override {
	if !o.end.IsZero() {
		if o.Left = o.end.Sub(now); o.Left <= 0 {
			o.Left = -1 // Zero would mean unknown.
		}
	}
	if !o.began.IsZero() {
		o.Age = min(max(now.Sub(o.began), 1), MaxFor)
	}
	return o
}

// WithExpiryOf returns o with the same expiry as prev. It is for edits that do not specify an expiry.
func (o Override) Keep(was Override, now time.Time) Override {
	o.For, o.Until = was.For, was.Until
	if !was.end.IsZero() {
		o.For = max(was.end.Sub(now), 1)
		o.Until = was.EndsAt(now)
	}
	return o
}

// EndsAt returns when o expires according to the current wall clock, or zero if it never does. The result differs from
// Until if o has a duration and the clock has been set since.
func (o Override) EndsAt(now time.Time) time.Time {
	if o.end.IsZero() {
		return o.Until
	}
	at := Moment(now.Add(o.end.Sub(now)))
	if at.Sub(o.Until).Abs() < closeEnough {
		return o.Until
	}
	return at
}

// WallTime returns t in UTC, truncated to the precision that is stored.
func Moment(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// expirySchedule holds the next expiry by the wall clock and the next by the monotonic clock. They are kept apart
// because the wall clock may be set. A zero time means that nothing expires by that clock.
type expiry struct {
	wall, monotonic time.Time
	past            time.Time // The latest Until among expired overrides. See record.expiredEarly.
}

// add schedules an active override, and reports whether that moved the next expiry earlier.
func (e *expiry) add(o Override) bool {
	at, of := o.Until, &e.wall
	if !o.end.IsZero() {
		at, of = o.end, &e.monotonic
	}
	if at.IsZero() || !of.IsZero() && !at.Before(*of) {
		return false
	}
	*of = at
	return true
}

// addExpired updates lastWallExpiry for a record that has expired.
func (e *expiry) ended(r record) {
	if r.Ended && r.For == 0 && r.Until.After(e.past) {
		e.past = r.Until
	}
}

// expiredEarly reports whether r has expired although its Until is still in the future. That happens when the wall
// clock jumps ahead, often for only seconds, and other servers then still have r active. An override that is about to
// expire anyway does not count.
func (r record) early(now time.Time) bool {
	return r.Ended && r.For == 0 && !now.Before(r.Since) && now.Add(lookEvery).Before(r.Until)
}

// isDue reports whether some override may need to be expired, or restored because it expired early.
func (e expiry) over(now time.Time) bool {
	return now.Add(lookEvery).Before(e.past) || !e.wall.IsZero() && !now.Before(e.wall) || !e.monotonic.IsZero() && !now.Before(e.monotonic)
}

// wait returns the time until the next check.
func (e expiry) wait(now time.Time) time.Duration {
	wait := lookEvery
	for _, at := range []time.Time{e.wall, e.monotonic} {
		if !at.IsZero() {
			wait = min(wait, max(at.Sub(now), 0))
		}
	}
	return wait
}
