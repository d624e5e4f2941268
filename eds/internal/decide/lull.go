package decide

import "time"

// Each Snapshot makes the Loop and its readers visit every member. With more than throttleThreshold registered
// endpoints, new registrations and probe results therefore wait after each Snapshot, for throttlePerEndpoint times the
// number of endpoints. This leaves a server that is being filled enough CPU time to accept the registrations. Evidence
// against a served endpoint is urgent and does not wait.
const (
	crowded  = 10_000
	restEach = 4 * time.Microsecond
)

// snapshotThrottle delays non-urgent changes for a short time after each Snapshot of a large fleet.
type lull struct {
	over <-chan time.Time // Fires when the delay is over. Nil while there is no delay.
}

// start begins a delay if the fleet is large enough and none is running.
func (l *lull) rest(registered int) {
	if registered > crowded && l.over == nil {
		l.over = time.After(time.Duration(registered) * restEach)
	}
}

// mute returns nil channels during a delay, and its arguments otherwise.
func (l *lull) unless(registered, probed <-chan struct{}) (_, _ <-chan struct{}) {
	if l.over != nil {
		return nil, nil
	}
	return registered, probed
}

// whileActive returns urgent during a delay, and nil otherwise. Outside a delay, the ordinary change signal covers
// urgent changes too.
func (l *lull) only(urgent <-chan struct{}) <-chan struct{} {
	if l.over == nil {
		return nil
	}
	return urgent
}
