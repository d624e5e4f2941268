package main

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// override is what an operator has set for one address. Only one of its fields is set.
type override struct {
	state  string // Either drain or exclude.
	weight uint32
}

func (o override) String() string { return cmp.Or(o.state, fmt.Sprint("weight ", o.weight)) }

// model is what the fleet should serve once it has recovered. It follows from the faults alone, and never from anything
// that the fleet reports.
type model struct {
	endpoints []endpoint
	overrides map[target]override
	drained   map[machine]bool // The machines that an operator has drained by IP address.
	// The machines that were revoked or have lost their credentials, and have not joined again yet.
	absent  map[machine]bool
	rejoins map[machine]int // How often each machine has joined again.
	revoked []string        // The names of all revoked machines.
}

func newModel() *model {
	return &model{
		endpoints: initialEndpoints(),
		overrides: make(map[target]override),
		drained:   make(map[machine]bool),
		absent:    make(map[machine]bool),
		rejoins:   make(map[machine]int),
	}
}

// name returns the name under which a machine is currently joined. It is new each time that the machine joins.
func (m *model) name(of machine) string { return fmt.Sprintf("%s-v%d", of, m.rejoins[of]+1) }

// apply records the lasting effect of a fault. Most kinds have none.
func (m *model) apply(f fault) {
	switch f.kind {
	case killEndpoint, restartEndpoint, replaceContainer:
		m.endpoints[f.endpoint].port = f.port
	case overrideEndpoint, conflictingWrites:
		m.overrides[f.target] = f.override
	case undoOverride:
		delete(m.overrides, f.target)
	case drainMachine:
		m.drained[f.other] = true
	case undrainMachine:
		// `rollcall undrain IP` also revokes the drains and excludes of single endpoints at that IP address.
		delete(m.drained, f.other)
		maps.DeleteFunc(m.overrides, func(t target, o override) bool {
			return o.state != "" && strings.HasPrefix(t.addr, f.other.ip()+":")
		})
	case loseDisk:
		m.absent[f.machine] = true
	case revokeUpstream, revokeEnvoy, revokeOperator, revokeServer:
		m.absent[f.machine] = true
		m.revoked = append(m.revoked, m.name(f.machine))
	}
}

// rejoin records that an absent machine has joined again.
func (m *model) rejoin(absent machine) {
	delete(m.absent, absent)
	m.rejoins[absent]++
}

// present returns the given machines without the absent ones.
func (m *model) present(machines []machine) []machine {
	return slices.DeleteFunc(slices.Clone(machines), func(candidate machine) bool { return m.absent[candidate] })
}

// served returns the endpoints that should get traffic, with their weights.
func (m *model) served() map[target]uint32 {
	weights := make(map[target]uint32)
	for _, e := range m.endpoints {
		if o := m.overrides[e.target()]; o.state == "" && !m.drained[e.machine] && !m.absent[e.machine] {
			weights[e.target()] = cmp.Or(o.weight, 1)
		}
	}
	return weights
}

// facts is the state of an EDS server or an Envoy in a form that is easy to compare. It maps a subject, such as an
// endpoint, to its state.
type facts map[string]string

func (f facts) addEndpoint(t target, weight uint32) {
	f["endpoint "+t.String()] += fmt.Sprint("served with weight ", weight) // A duplicate shows as a difference.
}

func (f facts) addOverride(subject string, o override) { f["override of "+subject] += o.String() }

func (f facts) addRevoked(name string, knowsGossipKey bool) {
	f["machine "+name] = "revoked"
	if knowsGossipKey {
		f["machine "+name] = "revoked, but with a valid gossip key"
	}
}

// envoyFacts returns what every Envoy should have.
func (m *model) envoyFacts() facts {
	want := make(facts)
	for t, weight := range m.served() {
		want.addEndpoint(t, weight)
	}
	return want
}

// serverFacts returns what every EDS server should report.
func (m *model) serverFacts() facts {
	want := m.envoyFacts()
	for t, o := range m.overrides {
		want.addOverride(t.String(), o)
	}
	for drained := range m.drained {
		want.addOverride("ip="+drained.ip(), override{state: "drain"})
	}
	for _, name := range m.revoked {
		want.addRevoked(name, false)
	}
	return want
}

// differences returns one line for each subject about which got and want disagree.
func differences(got, want facts) []string {
	subjects := make(facts)
	maps.Copy(subjects, got)
	maps.Copy(subjects, want)
	var lines []string
	for _, s := range slices.Sorted(maps.Keys(subjects)) {
		if got[s] != want[s] {
			lines = append(lines, fmt.Sprintf("%s: got %s, want %s",
				s, cmp.Or(got[s], "nothing"), cmp.Or(want[s], "nothing")))
		}
	}
	return lines
}
