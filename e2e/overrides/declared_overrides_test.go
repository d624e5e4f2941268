package overrides

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// A file is applied at one server, and is in force at the other one; who has what is known at both.
func TestDeclaredOverridesAreSharedAndReachEnvoy(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	stays, drained := p.AddUpstream(), p.AddUpstream()
	p.AddEnvoyOfBoth(envoy.Delta)
	p.AwaitUpstreams(stays, drained)
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	write := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	at := func(i, want int, said string, args ...string) {
		t.Helper()
		code, out := harness.Rollcall(t, append(args, "--server", "http://"+p.At[i].HTTP)...)
		if code != want || !strings.Contains(out, said) {
			t.Fatalf("rollcall %q ends with %d, want %d and %q: %s", args, code, want, said, out)
		}
	}
	write(fmt.Sprintf("services: {%s: {hosts: {127.0.0.1:%d: {state: drain}}}}", p.Service, drained.Port))
	at(0, 0, "acknowledged by every Envoy", "apply", "-f", file, "--actor", "ci", "--wait")
	p.AwaitUpstreams(stays)
	at(1, 0, "nothing to change, 1 as in the file", "apply", "-f", file, "--actor", "ci")
	at(1, 0, "served", "force", p.Service, fmt.Sprintf("127.0.0.1:%d", drained.Port), "--actor", "ann", "--wait")
	at(0, 4, "1 conflict", "apply", "-f", file, "--actor", "ci")
	at(0, 0, "1 changed", "apply", "-f", file, "--actor", "ci", "--force", "--wait")
	write("")
	at(1, 0, "1 revoked", "apply", "-f", file, "--actor", "ci", "--yes", "--wait")
	p.AwaitUpstreams(stays, drained)

	for _, example := range docs.CodeBlocks(t, docs.OverridesPage, "yaml") {
		write(strings.ReplaceAll(example, "10.0.0.7, port: 8081", fmt.Sprintf("127.0.0.1, port: %d", stays.Port)))
		at(0, 0, "created", "apply", "-f", file, "--actor", "reader", "--yes")
		at(0, 0, "nothing to change", "diff", "-f", file, "--actor", "reader")
	}
}
