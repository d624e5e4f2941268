package override

import "time"

// wallClockPollInterval is the longest wait between two checks for expired overrides. Polling is needed because
// somebody may set the wall clock.
const wallClockPollInterval = 30 * time.Second

// expiryTolerance is how far the monotonic deadline may drift from Until before EndsAt stops returning Until.
const expiryTolerance = 2 * time.Second

// startClocks anchors o's duration (Override.For) and the age of its ramp to this server's monotonic clock, so that
// setting the wall clock does not affect them. Monotonic readings cannot be shared between servers, so a replication
// message carries the remaining time as the sender measured it. For example, a 10-minute drain that is sent after 4
// minutes arrives with Remaining set to 6 minutes.
//
// If the remaining time is missing, as in a record from disk, it is computed from the expiry time (Override.Until) and
// the wall clock. It never exceeds the full duration.
func (o Override) startClocks(now time.Time) Override {
	if o.hasRamp() {
		age := o.Age
		if age <= 0 {
			age = max(now.Sub(o.Since), 0)
		}
		o.Age = 0
		o.rampStart = now.Add(-age)
	}
	left := o.Remaining
	o.Remaining = 0
	o.deadline = time.Time{}
	if o.For <= 0 || o.Until.IsZero() || o.Revoked {
		o.For = 0
		return o
	}
	if left == 0 {
		left = o.Until.Sub(now)
	}
	o.deadline = now.Add(min(left, o.For))
	return o
}

// withRemaining returns o with Remaining and Age filled in, for sending to another server.
func (o Override) withRemaining(now time.Time) Override {
	if !o.deadline.IsZero() {
		o.Remaining = o.deadline.Sub(now)
		if o.Remaining <= 0 {
			o.Remaining = -1 // Zero would mean unknown.
		}
	}
	if !o.rampStart.IsZero() {
		// At least a nanosecond, because zero would mean unknown here too.
		o.Age = min(max(now.Sub(o.rampStart), 1), MaxDuration)
	}
	return o
}

// WithExpiryOf returns o with the same expiry as prev. It is for edits that do not specify an expiry.
func (o Override) WithExpiryOf(prev Override, now time.Time) Override {
	o.For, o.Until = prev.For, prev.Until
	if !prev.deadline.IsZero() {
		// At least a nanosecond, because zero would mean that there is no duration.
		o.For = max(prev.deadline.Sub(now), 1)
		o.Until = prev.EndsAt(now)
	}
	return o
}

// EndsAt returns when o expires according to the current wall clock, or zero if it never does. The result differs from
// Until if o has a duration and the clock has been set since.
func (o Override) EndsAt(now time.Time) time.Time {
	if o.deadline.IsZero() {
		return o.Until
	}
	at := WallTime(now.Add(o.deadline.Sub(now)))
	if at.Sub(o.Until).Abs() < expiryTolerance {
		return o.Until
	}
	return at
}

// WallTime returns t in UTC, truncated to the precision that is stored.
func WallTime(t time.Time) time.Time { return t.UTC().Truncate(time.Millisecond) }

// expirySchedule holds the next expiry by the wall clock and the next by the monotonic clock. They are kept apart
// because the wall clock may be set. A zero time means that nothing expires by that clock.
type expirySchedule struct {
	wall, monotonic time.Time
	lastWallExpiry  time.Time // The latest Until among expired overrides. See record.expiredEarly.
}

// add schedules an active override, and reports whether that moved the next expiry earlier.
func (e *expirySchedule) add(o Override) bool {
	at, next := o.Until, &e.wall
	if !o.deadline.IsZero() {
		at, next = o.deadline, &e.monotonic
	}
	isEarliest := next.IsZero() || at.Before(*next)
	if at.IsZero() || !isEarliest {
		return false
	}
	*next = at
	return true
}

// addExpired updates lastWallExpiry for a record that has expired.
func (e *expirySchedule) addExpired(r record) {
	if o := r.expiredByWallClock(); o != nil && o.Until.After(e.lastWallExpiry) {
		e.lastWallExpiry = o.Until
	}
}

// expiredByWallClock returns the override whose expiry by the wall clock has left r, or nil.
func (r record) expiredByWallClock() *Override {
	if r.Ended && r.For == 0 {
		return new(r.Override)
	}
	return r.follows
}

// expiredEarly reports whether r's override has expired although its Until is still in the future. That happens when the
// wall clock jumps ahead, often for only seconds, and other servers then still have the override active.
func (r record) expiredEarly(now time.Time) bool {
	o := r.expiredByWallClock()
	return o != nil && o.hasTimeLeft(now)
}

// hasTimeLeft reports whether o should be active by the wall clock. An override that is about to expire does not count.
func (o Override) hasTimeLeft(now time.Time) bool {
	return !now.Before(o.Since) && now.Add(wallClockPollInterval).Before(o.Until)
}

// isDue reports whether some override may need to be expired, or restored because it expired early.
func (e expirySchedule) isDue(now time.Time) bool {
	mayHaveExpiredEarly := now.Add(wallClockPollInterval).Before(e.lastWallExpiry)
	isWallDue := !e.wall.IsZero() && !now.Before(e.wall)
	isMonotonicDue := !e.monotonic.IsZero() && !now.Before(e.monotonic)
	return mayHaveExpiredEarly || isWallDue || isMonotonicDue
}

// wait returns the time until the next check.
func (e expirySchedule) wait(now time.Time) time.Duration {
	wait := wallClockPollInterval
	for _, at := range []time.Time{e.wall, e.monotonic} {
		if !at.IsZero() {
			wait = min(wait, max(at.Sub(now), 0))
		}
	}
	return wait
}
