package upgrade

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server of 0.6.0 rejects an override for NAME@MACHINE, and would keep serving a container that was drained in that way.
func TestReleaseContainerIsDrainedByAddressUntilEveryServerKnowsItsName(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.6.0")
	f := mixed.New(t, harness.Binary)
	agent := f.StartAgent(harness.Binary)
	f.StartServer(1, release)
	drained, kept := f.StartContainer(agent), f.StartContainer(agent)
	f.StartEnvoys(drained, kept)
	name, addr := fmt.Sprint("app-", drained.Port), localfleet.LoopbackAddr(drained.Port)
	key := name + "@" + agent.Name
	file := filepath.Join(t.TempDir(), "fleet.yaml")
	must.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "services: {%s: {hosts: {%s: {state: drain}}}}", f.Service, key), 0o600))

	f.API = f.APIs[0]
	f.RequestOverride(http.StatusBadRequest, http.MethodPatch, key, `{"state": "drain"}`)
	f.AwaitCommandAt(0, 2, "apply -f "+file, "older than 0.7.0", "use the container's ip:port")
	f.AwaitOverrides()
	for i := range f.APIs {
		f.AwaitCommandAt(i, 0, "drain "+f.Service+" "+name, "older than 0.7.0, so this applies to the address "+addr)
		f.AwaitOverrides(addr)
		f.AwaitAllServe(kept)
		f.AwaitCommandAt(i, 0, "undrain "+f.Service+" "+name, "drain revoked")
		f.AwaitOverrides()
		f.AwaitAllServe(drained, kept)
	}
	f.AwaitVerdictAt("all is well", 0, 1)

	f.Binary = harness.Binary
	f.Restart(1, syscall.SIGTERM)
	f.AwaitCommandAt(0, 0, "apply -f "+file, key)
	f.AwaitOverrides(key)
	f.AwaitAllServe(kept)

	// An override that was not revoked before a downgrade can still be revoked, but not changed.
	f.Binary = release
	f.Restart(1, syscall.SIGTERM)
	f.AwaitEachOther()
	f.AwaitCommandAt(0, 2, "weight "+f.Service+" "+name+" 5 --dry-run", "older than 0.7.0")
	f.AwaitCommandAt(0, 0, "undrain "+f.Service+" "+name, "drain revoked")
	f.AwaitOverrides()
	f.AwaitAllServe(drained, kept)
	f.AwaitVerdictAt("all is well", 0, 1)
}

// A server says in its signed metadata that it accepts such overrides, which must not make 0.6.0 reject the signature.
func TestReleaseOlderServerTrustsASignedServerThatKnowsContainers(t *testing.T) {
	harness.Parallel(t)
	release := harness.Release(t, "0.6.0")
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
