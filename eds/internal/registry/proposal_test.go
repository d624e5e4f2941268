package registry

import "testing"

// Most cases use a service that is large enough for the guard, to show which failures the guard does not delay.
func TestGossipAndProbeResultsDecideWhetherAnEndpointIsServed(t *testing.T) {
	for name, lines := range map[string]string{
		"a new member is served before it was probed": `
			a join
			want served a
			want a healthy
			a late
			want served a
			a good
			want served a`,
		"a dead endpoint is removed at once": `
			a-c join
			all good
			1s a dead
			want served b c
			want a dead
			2s a lost
			want a unknown
			want quiet`,
		"dead endpoints are removed even if all die": fleetOfTen + `
			1s a-h dead
			want served i j
			want guard off
			2s all dead
			want served none
			want guard off`,
		"draining endpoints are removed even if all drain": fleetOfTen + `
			1s all draining
			want served none
			want a draining
			2s all left
			want guard off
			want a unknown`,
		"a draining endpoint is not held when it stops answering": fleetOfTen + `
			1s all draining
			2s all silent
			want served none
			want held none`,
		"failing endpoints are removed even if all fail": fleetOfTen + `
			1s all failing
			want served none
			want guard off
			want a unhealthy
			2s a good
			want served a`,
		"hanging endpoints are removed if another endpoint answers": fleetOfTen + `
			1s a-i late
			3s a-i hanging
			want served j
			want guard off
			want isolated off
			want a hanging`,
		"endpoints that report themselves unhealthy are removed": fleetOfTen + `
			1s a-f unhealthy
			want served g-j
			want a unhealthy
			2s all healthy
			want served all`,
		"a held endpoint is removed if it reports itself unhealthy": fleetOfTen + `
			1s a-f late
			2s a-f silent
			want held a-f
			3s a unhealthy
			want a unhealthy
			want held b-f`,
		"an endpoint is removed if only its serving port refuses connections": fleetOfTen + `
			1s a refused
			want served b-j
			want a refusing
			want guard off
			2s a good
			want served all`,
		"a single silent endpoint is removed": fleetOfTen + `
			1s a late
			want served all
			2.5s a silent
			want served b-j
			want a silent
			want isolated off
			60s a good
			want served all
			want quiet`,
		"a lost member is removed unless a probe has verified its ID": fleetOfTen + `
			1s a untried
			1s a lost
			want served b-j
			want a unknown
			2s b untried
			2s b answer
			2s b lost
			want served c-j
			want b silent`,
		"a passing probe with the member's ID takes precedence over gossip": fleetOfTen + `
			1s a-f lost
			want served all
			2s a late
			want served all
			4s a silent
			want served b-j`,
		"a lost member comes back with one good answer": fleetOfTen + `
			1s a late
			2s a silent
			4s a lost
			want served b-j
			want a silent
			100s a good
			want served all`,
		"a lost member does not come back with an answer of another process": fleetOfTen + `
			1s a untried
			1s a answer
			1s a lost
			want served b-j
			20m a answer
			want served b-j
			21m a good
			want served all`,
		"a lost member that answers stays when gossip has forgotten it": `
			a b join
			all good
			1s a lost
			1h a forgotten
			want served a b
			2h a dead
			want served b
			want a unknown`,
		"a lost, silent member is dropped when gossip forgets it": `
			a b join
			all good
			1s a silent
			2s a lost
			want a silent
			1h a forgotten
			want a unknown`,
		"a paused process is served as soon as it resumes": fleetOfTen + `
			1s a late
			2.5s a silent
			10s a good
			want served all`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}
