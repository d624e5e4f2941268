package main

import (
	"slices"
	"testing"
)

func TestOverrideStaysWithItsAddressWhenTheEndpointMoves(t *testing.T) {
	m := newModel()
	old := m.endpoints[0]
	m.apply(fault{kind: overrideEndpoint, target: old.target(), override: override{state: "drain"}})
	m.apply(fault{kind: killEndpoint, port: old.otherPort()})
	if served := m.served(); served[m.endpoints[0].target()] != 1 || served[old.target()] != 0 {
		t.Errorf("after the endpoint has left its drained address, the model serves %v", served)
	}
	m.apply(fault{kind: restartEndpoint, port: old.port})
	if served := m.served(); len(served) != len(m.endpoints)-1 || served[old.target()] != 0 {
		t.Errorf("after the endpoint has returned to its drained address, the model serves %v", served)
	}
	m.apply(fault{kind: undoOverride, target: old.target()})
	if lines := differences(m.serverFacts(), newModel().serverFacts()); lines != nil {
		t.Errorf("after the undo, the model differs from a new one: %q", lines)
	}
}

func TestUndrainOfAMachineEndsItsEndpointsDrainsButNotTheirWeights(t *testing.T) {
	m := newModel()
	drained, weighted, elsewhere := m.endpoints[0], m.endpoints[len(webs)], m.endpoints[1]
	m.apply(fault{kind: overrideEndpoint, target: drained.target(), override: override{state: "drain"}})
	m.apply(fault{kind: overrideEndpoint, target: weighted.target(), override: override{weight: 3}})
	m.apply(fault{kind: overrideEndpoint, target: elsewhere.target(), override: override{state: "drain"}})
	m.apply(fault{kind: drainMachine, other: drained.machine})
	if served := m.served(); served[weighted.target()] != 0 {
		t.Errorf("while %s is drained, the model serves %v", drained.machine, served)
	}
	m.apply(fault{kind: undrainMachine, other: drained.machine})
	served := m.served()
	if served[drained.target()] != 1 || served[weighted.target()] != 3 || served[elsewhere.target()] != 0 {
		t.Errorf("after the undrain of %s, the model serves %v", drained.machine, served)
	}
}

func TestRevocationRemovesEndpointsUntilTheMachineJoinsAgain(t *testing.T) {
	m := newModel()
	name := m.name(web2)
	m.apply(fault{kind: revokeUpstream, machine: web2})
	for _, e := range m.endpoints {
		if served := m.served()[e.target()] > 0; served == (e.machine == web2) {
			t.Errorf("%s on %s: served is %t", e.target(), e.machine, served)
		}
	}
	m.rejoin(web2)
	want := []string{"machine " + name + ": got revoked, want nothing"}
	if got := differences(m.serverFacts(), newModel().serverFacts()); !slices.Equal(got, want) || m.name(web2) == name {
		t.Errorf("after joining as %s, the model differs from a new one by %q, want %q", m.name(web2), got, want)
	}
}

func TestDifferencesListMissingExtraAndChangedEndpoints(t *testing.T) {
	got, want := make(facts), make(facts)
	got.addEndpoint(target{"shop", "extra"}, 1)
	got.addEndpoint(target{"shop", "heavy"}, 1)
	got.addEndpoint(target{"shop", "same"}, 1)
	want.addEndpoint(target{"shop", "heavy"}, 3)
	want.addEndpoint(target{"shop", "missing"}, 1)
	want.addEndpoint(target{"shop", "same"}, 1)
	wantLines := []string{
		"endpoint shop extra: got served with weight 1, want nothing",
		"endpoint shop heavy: got served with weight 1, want served with weight 3",
		"endpoint shop missing: got nothing, want served with weight 1",
	}
	if lines := differences(got, want); !slices.Equal(lines, wantLines) {
		t.Errorf("got %q, want %q", lines, wantLines)
	}
}
