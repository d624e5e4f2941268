package registry

import "testing"

func TestMassRemovalGuardKeepsEndpointsInServiceWhenMostStopAnswering(t *testing.T) {
	guardHoldsSix := fleetOfTen + `
		keep a-j
		1s a-c late
		1.2s d-f late
		2s a silent
		want guard on
		want held a
		2.1s b-d silent
		2.3s e f silent
		want held a-f
		want served all
	`
	for name, lines := range map[string]string{
		"six of ten are held without ever being removed": guardHoldsSix,
		"five of ten are removed": fleetOfTen + `
			1s a-e late
			2s a-e silent
			want guard off
			want served f-j
			want quiet`,
		"six of ten within 30 seconds are held, including those already removed": fleetOfTen + `
			1s a-e silent
			want served f-j
			29s f silent
			want guard on
			want held a-f
			want served all`,
		"endpoints that were removed more than 30 seconds earlier stay out": fleetOfTen + `
			1s a-e silent
			32s f-h silent
			want guard on
			want held f-h
			want served f-j`,
		"endpoints that were out of service before they stopped answering stay out": fleetOfTen + `
			0s a failing
			0s b dead
			0s c unhealthy
			0s d draining
			1s all late
			2s all silent
			want held e-j
			want served e-j
			3s e dead
			want served f-j
			4s e silent
			want held f-j`,
		"a service with fewer than three endpoints has no guard": `
			a b of s
			c of other
			all good
			1s a silent
			want guard off
			want served b c
			2s b silent
			want guard off
			want served c`,
		"two of three are held": `
			a-c of s
			d of other
			all good
			1s a b late
			2s a silent
			want guard on
			2s b silent
			want held a b
			want served a-d
			3s c dead          # Only two endpoints remain, and they are still held.
			want held a b
			100s
			want held a b`,
		"the guard ends when all endpoints recover": guardHoldsSix + `
			30s a-e good
			want guard on
			31s f good
			want guard off
			want served all
			want quiet`,
		"the guard releases the rest when most endpoints recover": guardHoldsSix + `
			keep
			30s a-d good
			want guard on
			want held e f
			34.9s
			want held e f
			35s
			want guard off
			want served a-d g-j
			want quiet
			36s e good
			want served a-e g-j`,
		"a released endpoint is not held again until it has answered": guardHoldsSix + `
			keep
			30s a-d good
			36s
			want served a-d g-j
			50s a-b silent     # Four of ten are silent: a, b, e and f.
			want served c d g-j
			52s c d silent
			want guard on
			want held a-d
			want served a-d g-j
			69.9s              # Since 65 s, e and f have been outside the guard's window.
			want held a-d
			70s
			want guard off
			want served g-j
			want quiet`,
		"the guard stays off if it has no endpoint to hold": guardHoldsSix + `
			keep
			30s a-d good
			36s a-d late
			want guard off`,
		"an endpoint that has recovered can be held again": fleetOfTen + `
			1s a silent
			50s a good
			60s a-f late
			61s a-f silent
			want held a-f`,
		"the guard ends if gossip forgets the members": guardHoldsSix + `
			keep
			30s all forgotten
			want guard off
			11m
			want quiet
			11m1s all join
			want guard off
			want served g-j`,
		"an endpoint is held again after a manual endpoint at its address is removed": guardHoldsSix + `
			3s manual a
			want held b-f
			7s unpin
			want held a-f`,
		"a new majority of silent endpoints cancels the release": guardHoldsSix + `
			30s a-d good
			34s a-d silent
			36s
			want held a-f
			200s
			want held a-f`,
		"held endpoints are removed as they are proven dead": guardHoldsSix + `
			keep
			30s a dead
			want served b-j
			want guard on
			31s b dead
			want served c-j
			want held c-f     # Four of eight are not a majority.
			36s
			want guard off
			want served g-j`,
		"the guard ends when all held endpoints are proven dead": guardHoldsSix + `
			keep
			30s a-f dead
			want served g-j
			want guard off
			want quiet`,
		"held endpoints are removed when an operator confirms the failure": guardHoldsSix + `
			keep
			30s confirm
			want guard off
			want served g-j
			want quiet
			31s g silent       # The confirmed endpoints no longer count as silent.
			want served h-j
			40s a good
			want served a h-j`,
		"the guard ends after ten minutes": guardHoldsSix + `
			601.9s
			want guard on
			keep
			602s
			want guard off
			want served g-j
			want quiet
			603s g silent
			want guard off
			want served h-j`,
		"endpoints that fail 40 seconds apart are not held": fleetOfTen + `
			40s a silent
			80s b silent
			120s c silent
			160s d silent
			200s e silent
			240s f silent
			280s g silent
			want guard off
			want served h-j`,
		"a majority that refuses connections but may be alive is held": fleetOfTen + `
			1s a-e refused
			want served f-j
			1.1s f refused
			want guard on
			want held a-f
			want served all
			2s a-f dead
			want served g-j
			want guard off`,
		"five of ten that refuse connections are removed": fleetOfTen + `
			1s a-e refused
			want guard off
			want served f-j`,
		"endpoints that are proven dead are never held": fleetOfTen + `
			1s all dead
			want guard off
			want served none`,
		"silent and refusing endpoints are counted together": fleetOfTen + `
			1s a-c refused
			2s d-f silent
			want held a-f`,
		"unprobed endpoints that gossip loses are held too": `
			a-j join
			1s a-e lost
			want served f-j
			2s f lost
			want guard on
			want served all
			want held a-f
			3s all join
			want guard off`,
		"an unprobed manual endpoint counts as healthy": fleetOfTen + `
			manual k-n
			1s a-g silent
			want guard off
			want served h-n
			2s h silent
			want guard on
			want served a-n`,
		"a drained endpoint does not count as healthy": fleetOfTen + `
			drain a-d
			1s e-h silent
			want held e-h`,
		"members that gossip lost before a pause still count as missing after it": `
			a-j join
			f-j good
			1s a-e lost
			want served f-j
			2s woke
			10s f silent
			want held f`,
		"the guard ends only once the server trusts its probes again after a pause": guardHoldsSix + `
			30s woke and all good
			31s a late
			want guard on
			40s
			want guard off
			want quiet`,
		"the guard resumes after a pin is removed": guardHoldsSix + `
			keep
			3s pin k
			want guard off
			want served k
			4s g silent
			300s unpin
			want held a-g
			want served all`,
		"a held member stays after gossip forgets it": guardHoldsSix + `
			30s a lost
			40s a forgotten
			want held a-f`,
		"single timeouts neither remove endpoints nor trigger the guard": fleetOfTen + `
			keep a-j
			1s a-i late
			want guard off
			5s all answer
			want quiet`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestZeroThresholdDisablesTheMassRemovalGuard(t *testing.T) {
	play(t, fleetOfTen+`
		1s a-h late
		2s a-h silent
		want guard off
		want served i j
		want quiet`, func(o *Options) { o.Guard = 0 })
}

func TestMassRemovalGuardActivatesOnlyAboveTheConfiguredThreshold(t *testing.T) {
	play(t, fleetOfTen+`
		1s a b silent
		want guard off
		2s c silent
		want guard on
		want held a-c`, func(o *Options) { o.Guard = 0.2 })
}

// If no other endpoint of the service answers, the removal waits until timeouts confirm the failure.
func TestEndpointOfAVanishedMachineIsRemovedAtOnceIfAnotherEndpointAnswers(t *testing.T) {
	for name, lines := range map[string]string{
		"another endpoint can take over": `
			a-c join
			all good
			1s a vanished
			want served b c
			want quiet`,
		"no other endpoint can take over": `
			a b join
			all good
			x of other
			x good
			1s b late
			1s a vanished
			want served a b x
			2s a silent
			want served b x`,
		"vanished endpoints count towards the guard's threshold": fleetOfTen + `
			1s a-e vanished
			want served f-j
			2s f vanished
			want held a-f`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}
