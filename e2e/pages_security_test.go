package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	securityPage      = "docs/security.md"
	securityReference = "docs/reference/security.md"
)

// The test runs the commands of both pages in order, alongside an EDS server that has a gossip key.
func TestSecurityPageRotatesAKeyAndLocksAService(t *testing.T) {
	t.Parallel()
	const host = "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, host)}
	keys := func(want int) (fingerprints []string) {
		t.Helper()
		must(t, 0, localfleet.Eventually(testContext(t, waitTimeout), func(context.Context) error {
			list := j.output(host, "rollcall keys list")
			if fingerprints = regexp.MustCompile(`(?m)^[0-9a-f]{4}`).FindAllString(strings.Split(list, "\n\n")[0], -1); len(fingerprints) != want {
				return fmt.Errorf("want %d keys:\n%s", want, list)
			}
			return nil
		}))
		return fingerprints
	}
	must(t, 0, terminal(t, j.home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(testContext(t, waitTimeout)))
	running := make(map[string]*localfleet.Process)
	j.typeCommand(host, "rollcall eds --gossip-key-file gossip.key", running)
	old := keys(1)[0]
	for _, line := range commandsOf(t, securityReference, securityPage) {
		switch {
		case strings.HasPrefix(line, "rollcall security check"):
			p := j.startOn(host, line)
			if p.Wait(testContext(t, waitTimeout)) == nil || p.ExitCode() != 1 {
				t.Errorf("%s\nexit code %d: %s", line, p.ExitCode(), p.Log())
			}
			printed(t, securityReference, line).check(t, p.Log())
		case line == "rollcall keys list":
			keys(2)
			printed(t, securityReference, line).inAnyOrder().check(t, j.output(host, line))
		case strings.HasPrefix(line, "("):
			j.output(host, line)
		case strings.HasPrefix(line, "rollcall keys use"):
			j.output(host, strings.Replace(line, "3f2a", strings.Replace(strings.Join(keys(2), ""), old, "", 1), 1))
		case strings.HasPrefix(line, "rollcall keys remove"):
			j.output(host, strings.Replace(line, "91c0", old, 1))
			if left := keys(1)[0]; left == old {
				t.Errorf("the old key %s is left", old)
			}
		default:
			j.typeCommand(host, line, running)
		}
	}
	j.awaitEndpoint(running["rollcall eds"], j.api(host), "payments", "127.0.0.1")
}
