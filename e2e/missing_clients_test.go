package e2e

import (
	"context"
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// namedEnvoyAt starts an Envoy that knows only the i-th server, and returns its process ID.
func (p *serverPair) namedEnvoyAt(i int, node string) int {
	p.t.Helper()
	at := mustFunc(localfleet.FreeAddresses())(p.t)
	at.HTTP, at.XDS, at.Gossip = p.at[i].HTTP, p.at[i].XDS, p.at[i].Gossip
	return childOf(p.t, newHarnessAt(p.t, at).envoy(envoy.DeltaADS, "--node-id", node).PID())
}

// awaitCommandAt repeats a command at the i-th server until it has the exit code and prints all the parts.
func (p *serverPair) awaitCommandAt(i, code int, command string, parts ...string) (output string) {
	p.t.Helper()
	p.eventually(command, func(context.Context) error {
		var got int
		got, output = rollcall(p.t, append(strings.Fields(command), "--server", p.at[i].HTTP)...)
		for _, part := range append(parts, "") {
			if got != code || !strings.Contains(output, part) {
				return fmt.Errorf("server %d: exit code %d, want %d and %q:\n%s", i, got, code, part, output)
			}
		}
		return nil
	})
	return output
}

// awaitVerdictAt waits until the first line of the status contains a text at each of the given servers. The exit code
// must be 0 if the text is "all is well", and 5 otherwise.
func (p *serverPair) awaitVerdictAt(text string, servers ...int) {
	p.t.Helper()
	want := 5
	if text == "all is well" {
		want = 0
	}
	for _, i := range servers {
		p.eventually("the status says "+text, func(context.Context) error {
			code, out := rollcall(p.t, "status", "--server", p.at[i].HTTP)
			if first, _, _ := strings.Cut(out, "\n"); code != want || !strings.Contains(first, text) {
				return fmt.Errorf("server %d: exit code %d:\n%s", i, code, out)
			}
			return nil
		})
	}
}
