package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// All commands of the page run in their order, beside an EDS server that has a gossip key.
func TestSecurityPageRotatesAKeyAndLocksAService(t *testing.T) {
	t.Parallel()
	const host = "10.0.0.5"
	j := joining{newReadmeHosts(t, host)}
	keys := func(want int) (fingerprints []string) {
		t.Helper()
		must(t, 0, localfleet.Eventually(within(t, patience), func(context.Context) error {
			list := j.says(host, "rollcall keys list")
			if fingerprints = regexp.MustCompile(`(?m)^[0-9a-f]{4}`).FindAllString(strings.Split(list, "\n\n")[0], -1); len(fingerprints) != want {
				return fmt.Errorf("want %d keys:\n%s", want, list)
			}
			return nil
		}))
		return fingerprints
	}
	must(t, 0, terminal(t, j.home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(within(t, patience)))
	running := make(map[string]*localfleet.Process)
	j.types(host, "rollcall eds --gossip-key-file gossip.key", running)
	old := keys(1)[0]
	for _, line := range commandsOf(t, "docs/security.md") {
		switch {
		case strings.HasPrefix(line, "rollcall security check"):
			if p := j.on(host, line); p.Wait(within(t, patience)) == nil || p.ExitCode() != 1 || !strings.Contains(p.Log(), "--http") {
				t.Errorf("%s\nexit code %d: %s", line, p.ExitCode(), p.Log())
			}
		case strings.HasPrefix(line, "("):
			j.says(host, line)
		case strings.HasPrefix(line, "rollcall keys use"):
			j.says(host, strings.Replace(line, "3f2a", strings.Replace(strings.Join(keys(2), ""), old, "", 1), 1))
		case strings.HasPrefix(line, "rollcall keys remove"):
			j.says(host, strings.Replace(line, "91c0", old, 1))
			if left := keys(1)[0]; left == old {
				t.Errorf("the old key %s is left", old)
			}
		default:
			j.types(host, line, running)
		}
	}
	j.serves(running["rollcall eds"], j.api(host), "payments", "127.0.0.1")
}
