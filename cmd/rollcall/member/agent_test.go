package member

import (
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestCheckNamesTheFlagForAContainerWithAnAddressOfItsOwn(t *testing.T) {
	for addr, wants := range map[string]bool{"10.0.0.7:9000": false, "10.0.8.1:9000": true} {
		e := containers.Endpoint{Container: "shop-1"}
		e.Member.Endpoint.Addr = netip.MustParseAddrPort(addr)
		var said strings.Builder
		err := printContainers(&said, netip.MustParseAddr("10.0.0.7"), []containers.Endpoint{e}, nil)
		if err != nil || strings.Contains(said.String(), "--allow-address") != wants {
			t.Errorf("of one at %s it says %q, %v", addr, &said, err)
		}
	}
}

func TestCheckShowsAMistakeInTheLabelsOfAServedContainer(t *testing.T) {
	e := containers.Endpoint{Container: "shop-1", Warning: "the protocol does not exist"}
	var out strings.Builder
	err := printContainers(&out, netip.Addr{}, []containers.Endpoint{e}, nil)
	if err != nil || !strings.Contains(out.String(), e.Warning) {
		t.Errorf("the output is %q, and the error is %v", out.String(), err)
	}
}

func TestAgentPrefersTheSavedNameToTheHostName(t *testing.T) {
	hostName, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	const saved = `{"agent_name":"saved"}`
	for name, tt := range map[string]struct {
		flag  string
		files map[string]string
		want  string
		warns bool
	}{
		"it has joined":       {"", map[string]string{"machine.yaml": "", "addresses.json": saved}, "saved", false},
		"it has --name":       {"given", map[string]string{"machine.yaml": "", "addresses.json": saved}, "given", false},
		"no name is saved":    {"", map[string]string{"machine.yaml": ""}, hostName, false},
		"it has not joined":   {"", map[string]string{"addresses.json": saved}, hostName, false},
		"the file is damaged": {"", map[string]string{"machine.yaml": "", "addresses.json": "{"}, hostName, true},
	} {
		dir := t.TempDir()
		for file, text := range tt.files {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		var log strings.Builder
		flags := agentFlags{name: tt.flag}
		got := flags.machineName(joinclient.Dir(dir), slog.New(slog.NewTextHandler(&log, nil)))
		if hasWarned := log.Len() > 0; got != tt.want || hasWarned != tt.warns {
			t.Errorf("%s: the name is %q, want %q; the log has %q", name, got, tt.want, log.String())
		}
	}
}
