package provision

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// recordedMachine returns the machine of a directory in compat/installations, with its enabled units running.
func recordedMachine(t *testing.T, dir string) machine {
	t.Helper()
	read := func(path string, parse func(string, []byte) (settings, error)) file {
		f, err := readFile(filepath.Join(dir, "etc", strings.TrimPrefix(path, "/etc/rollcall/")), parse)
		if err != nil {
			t.Fatal(err)
		}
		f.path = path
		return f
	}
	m := machine{
		role: joinclient.EDS, address: loopback, hasDatabase: true, hasEnvoy: true,
		eds: read(edsPath, parseYAML), agent: read(agentPath, parseYAML), envoy: read(envoyPath, parseYAML),
		policy: read(policyPath, parseYAML), roots: read(rootsPath, parsePEM),
		calls: callsFacts{config: read(callsPath, parseYAML), hasEnvoy: true},
		units: make(map[string]systemd.UnitStatus),
	}
	m.engine, m.setup = m.agent.settings.get("containers"), m.localSetup()
	units, err := os.ReadDir(filepath.Join(dir, "units"))
	if err != nil {
		t.Fatal(err)
	}
	for _, unit := range units {
		m.units[strings.TrimSuffix(unit.Name(), ".service")] = systemd.UnitStatus{IsInstalled: true, IsEnabled: true, IsRunning: true}
	}
	return m
}

func TestCallsThatEarlierReleasesTurnedOnAreRecognised(t *testing.T) {
	found, err := filepath.Glob("../../../compat/installations/*/units/rollcall-calls.service")
	if err != nil || len(found) == 0 {
		t.Fatalf("found no recorded installation with calls: %v", err)
	}
	for _, unit := range found {
		dir := filepath.Dir(filepath.Dir(unit))
		m := recordedMachine(t, dir)
		if !m.willHaveCalls(Request{}) {
			t.Errorf("%s: calls are taken to be off", dir)
		}
		if got := m.calls.tcpAddresses(); len(got) != 1 || got[0].String() != "169.254.80.81:6379" {
			t.Errorf("%s: the TCP addresses are %v, want 169.254.80.81:6379", dir, got)
		}
		if got := cmp.Or(changes(Request{}, m), changes(Request{Calls: new(true)}, m)); got != "" {
			t.Errorf("%s: init should change nothing, but its plan is: %s", dir, got)
		}
		if p, err := decide(Request{Calls: new(false)}, m); err != nil || !p.turnsOffCalls {
			t.Errorf("%s: --calls=false has the plan %+v and the error %v, want to turn calls off", dir, p, err)
		}
	}
}
