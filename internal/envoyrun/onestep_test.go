package envoyrun

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

const oneStepLine = "      one_step: true\n"

// generatedAndPassed returns the bootstrap that package envoy generates, and the one that the program at path would get.
func generatedAndPassed(t *testing.T, o envoy.Options, path string) (generated, passed string) {
	t.Helper()
	bootstrap, err := envoy.Bootstrap(o)
	if err != nil {
		t.Fatal(err)
	}
	declared, err := declareOneStep(bootstrap, path)
	if err != nil {
		t.Fatal(err)
	}
	return string(bootstrap), string(declared)
}

func writeProgram(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "envoy")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestDeclaringOneStepChangesNothingElseInTheBootstrap(t *testing.T) {
	binary := writeProgram(t, "\x7fELF")
	for _, o := range []envoy.Options{
		{API: envoy.REST, NodeID: "007", HostName: "no", Services: []string{"1e3", "true"}},
		{API: envoy.GRPC, LeanEndpoints: true, FailureLog: true, AccessLog: true, CapRetransmitTimeout: true},
		{API: envoy.DeltaADS, Dynamic: true, EnvoyMinorVersion: 40, MemoryLimit: 1 << 60, HTTPS: &envoy.HTTPS{
			SecretsSocket: "/run/secrets", Redirect: netip.MustParseAddrPort("127.0.0.1:8000"),
		}},
	} {
		generated, passed := generatedAndPassed(t, o, binary)
		if strings.Contains(generated, envoyconfig.NodeOneStep) {
			t.Errorf("%s: a bootstrap that can be saved declares one step", o.API)
		}
		if before, after, found := strings.Cut(passed, oneStepLine); !found || before+after != generated {
			t.Errorf("%s: Envoy gets\n%s\nwant the setting added to\n%s", o.API, passed, generated)
		}
	}
}

func TestOneStepIsNotDeclaredForWhatMayBeAWrapperScript(t *testing.T) {
	for _, path := range []string{writeProgram(t, "#!/bin/sh\n"), writeProgram(t, ""), filepath.Join(t.TempDir(), "missing")} {
		if generated, passed := generatedAndPassed(t, envoy.Options{API: envoy.GRPC}, path); passed != generated {
			t.Errorf("%s gets a changed bootstrap:\n%s", path, passed)
		}
	}
}

func TestOneStepGivesWayIfTheNodesMetadataIsFull(t *testing.T) {
	o := envoy.Options{API: envoy.GRPC, HostName: strings.Repeat("h", envoyconfig.MaxNodeSettingsBytes-70)}
	if generated, passed := generatedAndPassed(t, o, writeProgram(t, "\x7fELF")); passed != generated {
		t.Error("the setting was added, so the EDS servers would ignore all of them")
	}
}
