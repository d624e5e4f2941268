package e2e

import "github.com/rollcall-fleet/rollcall/internal/localfleet"

// serverPair is a fleet with two EDS servers; its Envoys know both.
type serverPair struct {
	*harness
	at   [2]localfleet.Addresses
	api  [2]*localfleet.API
	eds  [2]*localfleet.Process
	args [2][]string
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
