package registry

import (
	"testing"
	"time"
)

// An endpoint is contradicted if its ports refuse connections while its process answers a challenge over UDP.
func TestEndpointThatRefusesConnectionsIsServedWhileItsProcessAnswersOverUDP(t *testing.T) {
	for name, lines := range map[string]string{
		"a single contradicted endpoint is held": `
			a-c join
			all good
			1s a contradicted
			want served a-c
			want held a
			want guard on
			want a contradicted
			want isolated off
			1h want served a-c
			2h a good
			want held none
			want guard off`,
		"all endpoints are held for as long as they answer": fleetOfTen + `
			keep a-j
			1s all contradicted
			want held a-j
			want isolated off
			1h want held a-j
			want quiet`,
		"an endpoint that stops answering is removed while the others are contradicted": `
			a-d join
			all good
			1s all contradicted
			1s b-d late
			2s a silent
			2s a late
			want isolated off
			want served b-d`,
		"a service's only endpoint is held": `
			a join
			a contradicted
			want served a
			want held a`,
		"contradicted endpoints do not count towards the guard's threshold": fleetOfTen + `
			1s a-e contradicted
			2s f g silent
			want served a-e h-j
			want held a-e`,
		"contradicted endpoints count as serving": fleetOfTen + `
			1s a-d contradicted
			2s e-h silent
			want served a-d i j`,
		"drained endpoints do not count as serving, even if they are contradicted": fleetOfTen + `
			1s a-d contradicted and drain a-d
			2s e-h silent
			want served e-j`,
		"the guard is active until both silent and contradicted endpoints recover": fleetOfTen + `
			1s a contradicted
			2s b-g silent
			want held a-g
			3s b-g good
			want held a
			9s want guard on
			10s a good
			want guard off`,
		"an endpoint that dies is removed": `
			a-c join
			all good
			1s a contradicted
			2s a dead
			want served b c
			want guard off`,
		"all endpoints are removed if they die": fleetOfTen + `
			1s all contradicted
			2s all dead
			want served none`,
		"an endpoint that stops answering is removed below the guard's threshold": `
			a-c join
			all good
			1s a contradicted
			2s a silent
			want served b c`,
		"a late answer restores the endpoint without damping": `
			a-c join
			all good
			1s a dead
			want served b c
			1s a contradicted
			want served a-c
			2s a good
			3s a dead
			want served b c
			3s a contradicted
			want served a-c
			4s a dead
			5s a good
			want served a-c`,
		"a superseded endpoint does not undo its successor's damping": `
			b join
			b good
			a join
			1s a2 join
			a a2 good
			2s a2 dead
			3s a2 good
			4s a2 dead
			5s a contradicted
			5s a2 good
			want a2 damped until 6s
			5.5s b good
			want a2 damped until 6s`,
		"switching between processes at one address causes no damping": `
			b join
			b good
			a a2 join
			a a2 contradicted
			a2 lost
			1s a2 answer
			a2 join
			want served a2 b`,
		"a late answer cancels only the latest removal": `
			a-c join
			all good
			1s a dead
			1s a good
			2s a dead
			3s a contradicted
			want served a-c
			4s a good
			want served a-c
			5s a dead
			6s a good
			want a damped until 7s`,
		"a silent endpoint returns once its process answers": `
			a-c join
			all good
			1s a silent
			want served b c
			1h a contradicted
			want served a-c`,
		"an operator's confirmation removes the endpoints": fleetOfTen + `
			1s a b contradicted
			want held a b
			2s confirm
			2s a b contradicted
			want served c-j
			want guard off
			3s a good
			want served a c-j
			4s a contradicted
			want served a c-j`,
		"a confirmation lasts until a probe passes": fleetOfTen + `
			1s a b contradicted
			2s confirm
			3s a dead
			4s a contradicted
			want served c-j
			5s a silent
			6s a contradicted
			want served c-j
			7s a good
			want served a c-j
			8s a contradicted
			want served a c-j`,
		"a draining endpoint is removed": `
			a-c join
			all good
			1s a contradicted
			2s a draining
			want served b c`,
		"an endpoint that reports itself unhealthy is removed": `
			a-c join
			all good
			1s a contradicted
			2s a unhealthy
			want served b c`,
		"an endpoint that gossip has lost is still held": `
			a-c join
			all good
			1s a contradicted
			2s a lost
			want served a-c
			want held a`,
		"a new process at the address replaces the endpoint": `
			a-c join
			all good
			1s a contradicted
			2s a2 join
			2s a2 good
			want served a2 b c`,
		"a server that was paused holds the endpoint too": `
			a-c join
			all good
			1s woke
			1s a contradicted
			want served a-c
			10s want held a`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

// All endpoints appear to hang if a firewall drops one EDS server's packets to their serving ports.
func TestHangingEndpointsAreServedIfNoOtherEndpointAnswers(t *testing.T) {
	for name, lines := range map[string]string{
		"all endpoints hang at once": fleetOfTen + `
			keep a-j
			1s all hanging
			want held a-j
			want a contradicted
			want guard on
			want isolated off
			1h want held a-j
			want quiet`,
		"the wrappers report that their applications hang": `
			a b join
			a b good
			1s a stuck
			want served b
			want a hanging
			2s b stuck
			want held a b
			4s b healthy
			want served b
			want a hanging
			5s a dead
			want served b`,
		"the wrapper of a service's only endpoint reports a hang": `
			a join
			a good
			1s a stuck
			want held a
			1h want held a
			2h a unhealthy
			want served none`,
		"the endpoints hang in two batches": fleetOfTen + `
			keep a-j
			1s all late
			20s a-e hanging
			want held a-e
			21s f-j hanging
			want held a-j`,
		"recently removed endpoints return when the last endpoint hangs": `
			a-c join
			all good
			1s a b hanging
			want served c
			3s c hanging
			want held a-c`,
		"an endpoint that hung long before does not return": `
			a-c join
			all good
			1s a hanging
			want served b c
			40s b c late
			42s b c hanging
			want held b c
			want a hanging`,
		"a single timeout of the last endpoint restores no others": `
			a-c join
			all good
			1s a b hanging
			want served c
			2s c late
			want served c
			want held none`,
		"hanging endpoints are removed once another endpoint answers": fleetOfTen + `
			1s all hanging
			1h a good
			want served a
			want b hanging
			want guard off
			2h all good
			want served a-j`,
		"a service's only endpoint hangs": `
			a join
			a good
			1s a hanging
			want held a`,
		"the other endpoints are dead": fleetOfTen + `
			1s a-e dead
			1s f-j late
			3s f-j hanging
			want held f-j`,
		"the other endpoint has not been probed yet": fleetOfTen + `
			1s b-j hanging and a left
			2s a2 join
			want served a2 b-j`,
		"hanging endpoints are removed if another endpoint cannot be probed": fleetOfTen + `
			1s a-i late
			1s j unable
			3s a-i hanging
			want served j`,
		"an endpoint that dies is removed": fleetOfTen + `
			1s all hanging
			2s a dead
			want held b-j`,
		"a silent endpoint is held too, because the server is isolated": `
			a-c join
			all good
			1s all hanging
			2s a silent
			want held a-c
			want isolated on`,
		"only an answer from the same service removes a hanging endpoint": `
			a join
			a good
			1s a hanging
			1h b of other
			1h b good
			2h
			want held a
			want a contradicted
			3h c join
			3h c good
			want served b c`,
		"an operator's confirmation removes the endpoints": fleetOfTen + `
			1s all hanging
			2s confirm
			want served none
			want a hanging
			3s a late
			4s a hanging
			want served none
			5s a contradicted
			want served none
			6s a good
			want served a`,
		"answers from a drained endpoint are ignored": `
			a b join
			all good
			drain a
			1s b hanging
			want held b`,
		"a draining endpoint is removed": fleetOfTen + `
			1s all hanging
			2s a draining
			want held b-j`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestGuardOfContradictedEndpointsBeginsWithTheEarliestContradiction(t *testing.T) {
	svc, _ := play(t, "a-d join\nall good").snap.Find("s")
	if svc.Guard.HoldsSilent() {
		t.Error("a service without a guard holds silent endpoints")
	}
	svc, _ = play(t, "a-d join\nall good\n1s b contradicted\n2s a contradicted\n3s c contradicted").snap.Find("s")
	if g := svc.Guard; !g.Since.Equal(epoch.Add(time.Second)) || g.HoldsSilent() {
		t.Errorf("the guard is %+v, want only contradicted endpoints, since 1s", g)
	}
}
