package provision

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func withEnvoyUnit(m machine, status systemd.UnitStatus) machine {
	m.units = map[string]systemd.UnitStatus{envoyUnit: status}
	return m
}

func withoutEnvoyBinary(m machine) machine {
	m.hasEnvoy = false
	return m
}

func besideOwnEnvoy(m machine) machine {
	m.listeners = []listener{{envoyAdmin, "7", "envoy", "envoy"}, {plainListener, "7", "envoy", "envoy"}}
	return m
}

func TestServerWithAMaskedEnvoyUnitGetsNoEnvoy(t *testing.T) {
	const https, stop = "Automatic HTTPS needs rollcall's Envoy", "systemctl stop rollcall-envoy"
	for name, tt := range map[string]struct {
		machine             machine
		request             Request
		isRunning, hasHTTPS bool
	}{
		"no Envoy":         {machine: withoutEnvoyBinary(emptyMachine())},
		"own Envoy":        {machine: besideOwnEnvoy(emptyMachine()), request: Request{IP: private}},
		"a domain":         {machine: emptyMachine(), request: Request{Domains: []string{"example.org"}}, hasHTTPS: true},
		"a second server":  {machine: joinedMachine(joinclient.EDS, exampleOrg), hasHTTPS: true},
		"masked afterward": {machine: afterInit(t, Request{}, emptyMachine()), isRunning: true},
	} {
		m := withEnvoyUnit(tt.machine, systemd.UnitStatus{IsMasked: true, IsRunning: tt.isRunning})
		if got := changes(tt.request, m); !strings.Contains(got, "start "+edsUnit) || strings.Contains(got, "envoy") {
			t.Errorf("%s: got %q, want an EDS server and no Envoy", name, got)
		}
		out := initOutput(t, t.TempDir(), tt.request, m)
		for text, want := range map[string]bool{
			"docs/own-envoy.md": true, https: tt.hasHTTPS, stop: tt.isRunning, "80 and 443": false, "curl": false,
		} {
			if strings.Contains(out, text) != want {
				t.Errorf("%s: want %q in the output: %t\n%s", name, text, want, out)
			}
		}
	}
}

func TestRefusalSuggestsMaskingOnlyWhereThatIsSafeAndHelps(t *testing.T) {
	edge := joinedMachine(joinclient.Envoy, client.Setup{})
	for name, tt := range map[string]struct {
		machine      machine
		want         string
		suggestsMask bool
	}{
		"no Envoy":        {withoutEnvoyBinary(emptyMachine()), "there is no Envoy", true},
		"own Envoy":       {besideOwnEnvoy(emptyMachine()), "port 9901 is in use", true},
		"an enabled unit": {withEnvoyUnit(besideOwnEnvoy(emptyMachine()), systemd.UnitStatus{IsEnabled: true}), "port 9901", false},
		"the role envoy":  {withoutEnvoyBinary(edge), "there is no Envoy", false},
		"masked there":    {withEnvoyUnit(edge, systemd.UnitStatus{IsMasked: true}), "systemctl unmask rollcall-envoy", false},
	} {
		got := changes(Request{}, tt.machine)
		isRefused := strings.HasPrefix(got, "refused") && strings.Contains(got, tt.want)
		if !isRefused || strings.Contains(got, "`systemctl mask rollcall-envoy`") != tt.suggestsMask {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
