package provision

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/calls"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func machineForCalls() machine {
	m := joinedMachine(joinclient.Upstream, client.Setup{})
	m.calls.hasEnvoy = true
	return m
}

func TestCallsAreRefusedWhereTheyCannotWork(t *testing.T) {
	for want, change := range map[string]func(*machine){
		"has the role operator":  func(m *machine) { m.role = joinclient.Operator },
		"port 18080 is in use":   func(m *machine) { m.listeners = []listener{{addr: netip.MustParseAddrPort("0.0.0.0:18080")}} },
		"port 9911 is in use":    func(m *machine) { m.listeners = []listener{{addr: callsAdmin}} },
		"use 169.254.80.81:6379": func(m *machine) { m.calls.config = fileWith(t, "tcp: [169.254.80.80:6379=cache]") },
		"network is masked":      func(m *machine) { m.units = map[string]systemd.UnitStatus{calls.NetworkUnit: {IsMasked: true}} },
	} {
		m := machineForCalls()
		change(&m)
		if _, err := decide(Request{Calls: new(true)}, m); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want %q", err, want)
		}
	}
}

func TestCallsGetAnAgentWithoutAContainerEngine(t *testing.T) {
	m := machineForCalls()
	m.engine = ""
	m = afterInit(t, Request{Calls: new(true)}, m)
	p, err := decide(Request{}, m)
	if agent, ok := p.step(agentUnit); err != nil || !ok || agent.changesAnything() || len(p.steps) != 1 || p.turnsOffCalls {
		t.Errorf("a later plain init has the plan %+v and the error %v, want only to check the running agent", p, err)
	}
}

func TestUFWRulesOpenOnlyTheGuardedAddresses(t *testing.T) {
	facts := callsFacts{hasUFW: true, config: fileWith(t, "tcp: [169.254.80.81:6379=cache, 127.0.0.1:5432=db]")}
	notes := strings.Join(facts.notes(), "\n")
	const nextRule = "\n    ufw allow proto tcp to "
	if !strings.HasSuffix(notes, "to 169.254.80.80 port 18080"+nextRule+"169.254.80.80 port 18081"+nextRule+"169.254.80.81 port 6379") {
		t.Errorf("the notes are:\n%s", notes)
	}
}

func TestTurningCallsOffSuggestsNoNextStep(t *testing.T) {
	var out strings.Builder
	printResult(&out, plan{turnsOffCalls: true, steps: []step{{unit: envoyUnit}}}, machineForCalls())
	if strings.Contains(out.String(), "Call a service") || strings.Contains(out.String(), "Next") {
		t.Errorf("init prints\n%s", &out)
	}
}
