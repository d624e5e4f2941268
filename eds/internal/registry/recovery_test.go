package registry

import "testing"

// The agent or registrar reports a recovery before this server has probed again. The endpoint z of another service
// keeps answering, because a server that reaches no endpoint removes none.
func TestTimeoutsFromBeforeAReportedRecoveryRemoveNothing(t *testing.T) {
	const hang = `
		z of other
		all good
		1s a stuck and a stalled`
	for name, lines := range map[string]string{
		"the only copy recovers": "a join" + hang + `
			keep a
			15s a healthy
			16s a good
			want a healthy`,
		"two copies recover one after the other": "a b join" + hang + ` and b stuck and b stalled
			keep a b
			15s a b healthy
			16s a good
			17s b good
			want held none`,
		"a removed copy returns only when a probe passes": "a b join" + hang + `
			want served b z
			15s a healthy
			want served b z
			16s a good
			want served a b z`,
		"a later probe times out": "a join" + hang + `
			15s a healthy
			want served a z
			16s a silent
			want served z
			want a silent`,
		"the copy dies": "a join" + hang + `
			15s a healthy
			16s a dead
			want served z`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}

func TestEndpointHangsEvenIfTheServerNoticesBeforeItsAgentOrRegistrar(t *testing.T) {
	const container = `
		a join and a watched and z of other
		all good`
	for name, lines := range map[string]string{
		"the only copy is kept": container + `
			keep a
			1s a slowing
			2s a stuck`,
		"the only copy of a registrar is kept": `
			a join and a behalf and z of other
			all good
			keep a
			1s a slowing
			2s a stuck`,
		"another copy takes over at once": container + `
			b join and b good
			1s a slowing
			want served b z`,
		"the guard keeps most of a service": container + `
			b c d e join and b c d e watched and b c d e good
			keep a b c d e
			1s a b c d slowing
			5s a b c d silent`,
		"the agent never reports a hang": container + `
			1s a slowing
			30s a silent
			want served z`,
		"the agent is lost": container + `
			1s a slowing
			2s a lost
			want served z`,
	} {
		t.Run(name, func(t *testing.T) { play(t, lines) })
	}
}
