package manual

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The test runs the commands of both pages in order, alongside an EDS server that has a gossip key.
func TestSecurityPageRotatesAKeyAndLocksAService(t *testing.T) {
	harness.Parallel(t)
	const host = "10.0.0.5"
	j := lan.New(t, host)
	keys := func(want int) (fingerprints []string) {
		t.Helper()
		harness.Eventually(t, func(context.Context) error {
			list := j.Script(host, "rollcall keys list")
			if fingerprints = regexp.MustCompile(`(?m)^[0-9a-f]{4}`).FindAllString(strings.Split(list, "\n\n")[0], -1); len(fingerprints) != want {
				return fmt.Errorf("want %d keys:\n%s", want, list)
			}
			return nil
		})
		return fingerprints
	}
	must.NoError(t, harness.Terminal(t, j.Home, "sh -c 'umask 077; rollcall keygen gossip >gossip.key'").Wait(harness.Context(t)))
	running := make(map[string]*localfleet.Process)
	typeCommand(j, host, "rollcall eds --gossip-key-file gossip.key", running)
	old := keys(1)[0]
	for _, line := range docs.Commands(t, docs.SecurityReference, docs.SecurityPage) {
		switch {
		case strings.HasPrefix(line, "rollcall security check"):
			p := j.StartOn(host, line)
			if p.Wait(harness.Context(t)) == nil || p.ExitCode() != 1 {
				t.Errorf("%s\nexit code %d: %s", line, p.ExitCode(), p.Log())
			}
			docs.Printed(t, docs.SecurityReference, line).Check(t, p.Log())
		case line == "rollcall keys list":
			keys(2)
			docs.Printed(t, docs.SecurityReference, line).InAnyOrder().Check(t, j.Script(host, line))
		case strings.HasPrefix(line, "("):
			j.Script(host, line)
		case strings.HasPrefix(line, "rollcall keys use"):
			j.Script(host, strings.Replace(line, "3f2a", strings.Replace(strings.Join(keys(2), ""), old, "", 1), 1))
		case strings.HasPrefix(line, "rollcall keys remove"):
			j.Script(host, strings.Replace(line, "91c0", old, 1))
			if left := keys(1)[0]; left == old {
				t.Errorf("the old key %s is left", old)
			}
		default:
			typeCommand(j, host, line, running)
		}
	}
	j.AwaitEndpoint(running["rollcall eds"], j.API(host), "payments", "127.0.0.1")
}
