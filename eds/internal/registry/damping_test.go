package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestDampingDelaysTheReturnOfAFlappingEndpoint(t *testing.T) {
	for name, lines := range map[string]string{
		"the delay is zero at first, then one second, and doubles up to a minute": `
			a b join
			all good
			1s a dead
			2s a good
			want served a b
			3s a dead
			4s a good
			want a damped until 5s
			want served b
			5s
			want served a b
			want a healthy
			6s a dead
			7s a good
			want a damped until 9s
			9s a failing
			10s a good
			want a damped until 14s
			14s a silent
			15s a good
			want a damped until 23s
			23s a unhealthy
			24s a healthy
			want a damped until 40s
			40s a dead
			41s a good
			want a damped until 73s
			73s a dead
			74s a good
			want a damped until 134s
			134s a dead
			135s a good
			want a damped until 195s
			195s
			want served a b
			want quiet`,
		"there is no delay if the only other endpoint is forced and failing": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			force b and b failing
			4s a good
			want served a b
			want a healthy`,
		"the endpoint must stay healthy for the whole delay": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			4.5s a dead
			8s a good
			want a damped until 9s
			8.9s
			want served b
			9s
			want served a b`,
		"damping resets a minute after the last removal, plus the delay": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			5s
			want served a b
			63.9s a dead      # 60.9 s after the last removal.
			64s a good
			want a damped until 66s
			66s
			128s a dead       # 64.1 s after the last removal, including a delay of 2 s.
			129s a good
			want served a b`,
		"the time out of service counts towards the reset": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			63.5s a good
			want a damped until 64s
			64s
			want served a b`,
		"graceful restarts are not delayed and do not raise the delay": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			5s
			want served a b
			6s a draining
			7s a left
			7s a2 join
			want served a2 b
			8s a2 draining
			8s a2 left
			9s a3 join
			want served a3 b
			10s a3 dead
			11s a4 join
			want a4 damped until 13s`,
		"processes that crash on one address are damped together": `
			a b join
			all good
			1s a dead
			1s a2 join
			want served a2 b
			2s a2 dead
			2.5s a3 join
			want a3 damped until 3.5s
			3s a lost
			want served b
			3.5s
			want served a3 b
			4s a3 replaced     # It was killed, and its successor started quickly.
			4s a4 join
			want a4 damped until 6s`,
		"a crash and a restart in the same pass count as a removal": `
			a b join
			all good
			1s a dead and a2 join
			want served a2 b
			2s a2 replaced and a3 join
			want a3 damped until 3s
			want served b`,
		"an old death is counted once": `
			a b join
			all good
			1s a dead
			1s a2 join
			2s a lost
			3s a2 good
			4s a2 failing
			5s a2 good
			want a2 damped until 6s`,
		"failures during the delay do not raise it": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			4.5s a dead
			4.6s a good
			4.7s a dead
			5s a good
			want a damped until 6s`,
		"being held by the guard is not a removal": fleetOfTen + `
			1s a-f late
			2s a-f silent
			3s all good
			4s a-f late
			5s a-f silent
			6s all good
			7s a-f late
			8s a-f silent
			9s all good
			want served all`,
		"at most half are delayed if all endpoints crash and return together": `
			a-d join
			all good
			1s all dead
			1.1s all good
			want served a-d
			2s all dead
			2.1s all good
			want served a b
			3s all dead
			3.1s all good
			want served c d
			4s all dead
			4.1s a good
			want served a
			4.2s b good
			want served a
			4.3s c good
			want served a b
			5s d good
			want served a b`,
		"a service's only endpoint is never delayed": `
			a join
			a good
			1s a dead
			1s a good
			2s a dead
			2s a good
			want served a
			3s a dead
			3s a good
			want served a`,
		"a damped endpoint returns at once if the others die": `
			a b join
			all good
			1s a dead
			1s a good
			2s a dead
			2s a good
			want served b
			2.1s b dead
			want served a
			2.2s b good
			want served a b`,
		"a damped endpoint returns at once if the others stop answering": `
			a-d join
			all good
			1s a dead
			1s a good
			2s a dead
			2s a good
			want served b-d
			2.1s b-d silent
			want held b-d
			want served a-d`,
		"a manual endpoint is not damped": `
			a b join
			all good
			1s a dead
			2s a good
			3s a dead
			4s a good
			want served b
			4s manual a
			want served a b`,
		"being left out of a pin is not a removal": `
			a b join
			all good
			1s pin b
			2s unpin
			3s pin b
			4s unpin
			want served a b`,
		"flapping every second causes few updates": `
			a b join
			all good
			` + flapping(60, time.Second) + `
			want changes a <= 12`,
		"flapping twice a second causes few updates": `
			a b join
			all good
			` + flapping(60, 500*time.Millisecond) + `
			want changes a <= 12`,
		"dying right after each delay causes few updates": `
			a b join
			all good
			1s a dead
			1s a good
			2s a dead
			2s a good
			3s a dead
			3s a good
			5s a dead
			5s a good
			9s a dead
			9s a good
			17s a dead
			17s a good
			33s a dead
			33s a good
			60s
			want changes a <= 14   # This includes the join.
			want served b`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

// flapping returns script lines in which endpoint a alternates between dead and good after each period.
func flapping(seconds int, period time.Duration) string {
	var lines strings.Builder
	for at := period; at <= time.Duration(seconds)*time.Second; at += 2 * period {
		fmt.Fprintf(&lines, "%s a dead\n%s a good\n", at, at+period)
	}
	return lines.String()
}
