package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// serverPair is a fleet with two EDS servers; its Envoys know both.
type serverPair struct {
	*harness
	at   [2]localfleet.Addresses
	api  [2]*localfleet.API
	eds  [2]*localfleet.Process
	args [2][]string
}

func newServerPair(t *testing.T, args ...string) *serverPair {
	t.Helper()
	return newHarness(t).pairWith(mustFunc(localfleet.FreeAddresses())(t), args...)
}

// pairWith has the second EDS server at these addresses.
func (h *harness) pairWith(second localfleet.Addresses, args ...string) *serverPair {
	h.t.Helper()
	p := &serverPair{harness: h, at: [2]localfleet.Addresses{h.Addresses, second}}
	for i, other := range []int{1, 0} {
		p.api[i], p.args[i] = localfleet.NewAPI(p.at[i].HTTP), append([]string{"--join", p.at[other].Gossip}, args...)
		p.start(i)
	}
	for i := range p.eds {
		p.ready(i)
	}
	p.awaitEachOther()
	return p
}

func (p *serverPair) start(i int) {
	p.t.Helper()
	p.eds[i] = mustFunc(p.StartEDSAt(p.at[i], p.args[i]...))(p.t)
}

func (p *serverPair) ready(i int) {
	p.t.Helper()
	if err := p.eds[i].Await(testContext(p.t, waitTimeout), p.api[i].Ready); err != nil {
		p.t.Fatal(err)
	}
}
