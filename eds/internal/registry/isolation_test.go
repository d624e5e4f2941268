package registry

import "testing"

func TestServerThatReachesNoEndpointKeepsEndpointsInService(t *testing.T) {
	isolated := `
		a-j of s
		x y of pair
		z of single
		all good
		keep a-j x-z
		1s a-j late
		1s x y z late
		want isolated off
		2s a z silent
		want isolated on
		2.1s x silent
		2.2s all silent
		want held all
	`
	for name, lines := range map[string]string{
		"all endpoints are held, even in services too small for the guard": isolated + "want quiet",
		"isolation outlasts the guard's time limit": isolated + `
			9m all lost
			30m
			want held all
			want isolated on
			want quiet`,
		"endpoints are held after gossip forgets them": isolated + `
			30s all lost
			1h all forgotten
			5h
			want held all
			want isolated on`,
		"no endpoint is removed while probes recover after the partition": isolated + `
			30s all lost
			60s g good
			want isolated off
			60.5s z good
			61s a-f good
			62s h i x y good
			62.1s j good
			want held none
			want served all
			want guard off
			90s
			want served all
			want quiet`,
		"a verdict that arrives just after the network has healed removes nothing": `
			a-c of s
			all good
			keep a-c
			1s all late
			20s a b good
			20.4s c silent
			want isolated off
			21s c good
			30s
			want served all
			want quiet`,
		"such a verdict applies if the endpoint still does not answer after a round of probes": `
			a-e of s
			all good
			keep all
			1s all late
			20s a-c good
			20.4s d e silent
			22.9s
			keep a-c
			23s
			want served a-c`,
		"unverified endpoints are held until gossip finds them again": `
			a b c of s
			z of single
			all good
			a b z untried
			a z answer
			keep a b c z
			1s a c z late
			2s c silent
			2s a z silent
			want isolated on
			30s all lost
			60s c good
			60.5s a z answer
			want isolated off
			want held a b z
			74s all join
			want held none
			90s
			want served all
			want quiet`,
		"an unprobed endpoint is removed if gossip does not find it again": `
			a of s
			z of single
			all good
			a untried
			keep a z
			1s z late
			2s z silent
			30s a lost
			60s z good
			74.9s
			keep z
			75s
			want served z`,
		"endpoints that stay silent after the isolation are removed": isolated + `
			60s a-j good
			62.9s
			want held x-z
			keep a-j
			63s
			want served a-j
			want quiet`,
		"the guard takes over if most endpoints stay silent": isolated + `
			60s g x-z good
			62.9s
			want guard off
			63s
			want guard on
			want held a-f h-j
			600s
			want guard on
			662.9s
			want guard on
			keep
			663s
			want served g x-z`,
		"an active guard does not expire during isolation": `
			a-j of s
			z of single
			all good
			1s a-f late
			2s a-f silent
			want guard on
			3s g-j z late
			4s g-j z silent
			want isolated on
			keep a-j z
			30m
			want guard on
			want quiet
			30m z good
			1803s
			want guard on
			40m
			want held a-j`,
		"endpoints that had failed before the isolation stay out": isolated + `
			60s all good
			keep
			61s a dead
			61s b failing
			62s a lost
			64s all late
			keep c-j x-z
			66s all silent
			want isolated on
			want served c-j x-z
			want quiet`,
		"an endpoint that was silent long before the isolation stays out": isolated + `
			60s all good
			keep
			61s a silent
			70s
			want served b-j x-z
			100s b-j late
			100s x-z late
			want isolated off
			keep b-j x-z
			101s all silent
			want isolated on
			want served b-j x-z`,
		"drains and proven deaths take effect during isolation": isolated + `
			keep b-j x y
			10s z draining
			want z draining
			11s a dead
			want served b-j x y
			want isolated off`, // A refused connection shows that the network works.
		"a hanging endpoint does not prevent isolation": `
			a of s
			b of other
			all good
			1s a late
			2s a hanging
			3s b late
			4s b silent
			want isolated on
			want held a b`,
		"gossip does not prevent isolation if any endpoint is probed": `
			a-c join
			a good
			keep a-c
			1s a late
			2s b lost
			want isolated on
			want held b`,
		"the only endpoint is killed behind a firewall that drops packets": `
			a join
			a good
			1s a silent
			1h a lost
			5h
			want served a
			want isolated on
			5h confirm
			want served none
			6h b join
			6h b good
			6h a contradicted
			want served b
			7h a good
			want served a b`,
		"a silent endpoint is held until any other endpoint answers": `
			a join
			a good
			1s a silent
			1h b of other
			1h b good
			1h4s
			want served b`,
		"an operator's confirmation removes a service's endpoints": isolated + `
			keep x-z
			60s confirm
			want served x-z
			want isolated on`,
		"without probes, isolation begins when gossip loses the last member": `
			a of s
			b c of other
			keep a-c
			want isolated off
			1s keep b c
			2s a lost
			want served b c
			keep
			3s b lost
			want served c
			4s c lost
			want isolated on
			want served a-c
			2h
			want served a-c
			2h d join
			want isolated off
			want served a-d
			7215s
			want served d`,
		"the fleet's only endpoint is held until it recovers": `
			a join
			a good
			keep a
			1s a late
			want isolated off
			2s a silent
			want isolated on
			5m a good
			want isolated off
			want served a`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestTimeoutsRemoveNoEndpointRightAfterAServerPause(t *testing.T) {
	for name, lines := range map[string]string{
		"a silent endpoint is held for one round of probes": fleetOfTen + `
			keep a-j
			1s woke
			1.1s a silent
			want held a
			want guard off
			3.9s
			want served all
			keep
			4s
			want served b-j
			want quiet`,
		"endpoints that answer within that round are never removed": fleetOfTen + `
			keep a-j
			1s woke
			1.1s a-f silent
			2s all good
			20s
			want served all
			want quiet`,
		"proven failures and leaves take effect at once": fleetOfTen + `
			1s woke
			1.1s a dead
			1.2s b failing
			1.3s c left
			want served d-j`,
		"an endpoint that was already removed stays out": fleetOfTen + `
			1s a silent
			2s woke
			want served b-j
			3s
			want served b-j`,
		"a member that gossip loses is held for 15 seconds": `
			a b of s
			keep a b
			1s woke
			2s a lost
			5s
			want held a
			15.9s
			want served a b
			keep b
			16s
			want served b
			want quiet`,
		"the guard releases no endpoint during that round": fleetOfTen + `
			1s a-f late
			keep a-j
			2s a-f silent
			3s a-d good
			7s woke
			10s
			want held e f
			14.9s
			want held e f
			keep
			15s
			want served a-d g-j`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

// Gossip is not trusted for a while after a pause. The guard must not act on it during that time, or the result would
// depend on how often Decide is called.
func TestMassRemovalGuardIgnoresGossipFor15SecondsAfterAServerPause(t *testing.T) {
	for name, pause := range map[string]string{"seldom": "", "often": "4s\n5s\n14s\n"} {
		t.Run(name, func(t *testing.T) {
			play(t, `
				a-f join
				c d lost
				woke
				a b e dead
				3s want guard off
				`+pause+`14.9s want served f
				want guard off
				15s want held c d
				want guard on
				614s want guard on
				615s want guard off
				want served f`)
		})
	}
}
