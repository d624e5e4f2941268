package upgrade

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// A server of the last release accepts an override for NAME@MACHINE only if the other server says that it knows them.
func TestContainerIsDrainedByNameAtServersOfTwoVersions(t *testing.T) {
	harness.Parallel(t)
	mixed.InBothOrders(t, func(t *testing.T, first, second string) {
		f := mixed.New(t, first)
		agent := f.StartAgent(first)
		f.StartServer(1, second)
		drained, kept := f.StartContainer(agent), f.StartContainer(agent)
		f.StartEnvoys(drained, kept)
		name := fmt.Sprint("app-", drained.Port)

		for i := range f.APIs {
			f.AwaitCommandAt(i, 0, "drain "+f.Service+" "+name)
			f.AwaitOverrides(name + "@" + agent.Name)
			f.AwaitAllServe(kept)
			f.AwaitCommandAt(1-i, 0, "undrain "+f.Service+" "+name, "drain revoked")
			f.AwaitOverrides()
			f.AwaitAllServe(drained, kept)
		}
		f.AwaitVerdictAt("all is well", 0, 1)
	})
}

func TestReleaseServerOfTheLastReleaseTrustsTheSignedMetadataOfACurrentServer(t *testing.T) {
	harness.Parallel(t)
	release := harness.LastRelease(t)
	key := filepath.Join(t.TempDir(), "eds.key")
	keygen := exec.CommandContext(harness.Context(t), harness.Binary, "keygen", "eds")
	must.NoError(t, os.WriteFile(key, must.Get(keygen.Output())(t), 0o600))
	p := harness.NewPair(t, "--eds-key", key)
	p.Binary = release
	p.Restart(1, syscall.SIGTERM)
	p.AwaitEachOther()

	p.Patch(0, "127.0.0.1:1", `{"state": "drain"}`)
	p.AwaitOverrides("127.0.0.1:1")
}
