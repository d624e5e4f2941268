package decide

import "time"

// Each Snapshot makes the decision loop and its readers visit every member. With more than throttleThreshold registered
// endpoints, new registrations and probe results therefore wait after each Snapshot, for throttlePerEndpoint times the
// number of endpoints (200 ms for 50,000). This leaves a server enough CPU time to accept a flood of registrations.
// Evidence against a served endpoint is urgent and does not wait.
const (
	throttleThreshold   = 10_000
	throttlePerEndpoint = 4 * time.Microsecond
)

// snapshotThrottle delays non-urgent changes for a short time after each Snapshot of a large fleet.
type snapshotThrottle struct {
	done <-chan time.Time // Fires when the delay is over. Nil while there is no delay.
}

// start begins a delay if the fleet is large enough and none is running.
func (t *snapshotThrottle) start(registered int) {
	if registered > throttleThreshold && t.done == nil {
		t.done = time.After(time.Duration(registered) * throttlePerEndpoint)
	}
}

// mute returns nil channels during a delay, and its arguments otherwise.
func (t *snapshotThrottle) mute(registered, probed <-chan struct{}) (_, _ <-chan struct{}) {
	if t.done != nil {
		return nil, nil
	}
	return registered, probed
}

// whileActive returns urgent during a delay, and nil otherwise. Outside a delay, the ordinary change signal covers
// urgent changes too.
func (t *snapshotThrottle) whileActive(urgent <-chan struct{}) <-chan struct{} {
	if t.done == nil {
		return nil
	}
	return urgent
}
