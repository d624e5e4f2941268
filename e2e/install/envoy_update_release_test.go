package install

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestReleaseEnvoyIsUpdatedByAPackageOfTheSameVersion(t *testing.T) {
	harness.Parallel(t)
	patched, deb := patchedEnvoyDeb(t)
	m, sh := bootEmptyMachine(t)
	copyPackages(t, m, "/root")
	copyToMachine(t, m, "/root/dist", deb)
	sh("dpkg -i *.deb")
	sh("rollcall init")
	const serverInfo = "curl -sSf 127.0.0.1:9901/server_info"
	harness.AssertContains(t, sh(serverInfo), "/"+envoy.Version+"/")

	sh(docs.CodeBlockWith(t, docs.InstallPage, "sh", "dpkg -i dist/rollcall-envoy_"))
	harness.AssertContains(t, sh(serverInfo), "/"+patched+"/")
	harness.AssertContains(t, sh("dpkg -s rollcall-envoy"), "Envoy "+patched)
}

// patchedEnvoyDeb packages an Envoy that reports another patch release. The package has the version of [envoyDeb].
func patchedEnvoyDeb(t *testing.T) (envoyVersion, deb string) {
	// The text keeps its length, so that the binary still runs.
	envoyVersion = envoy.Version[:len(envoy.Version)-1] + "9"
	content := bytes.ReplaceAll(harness.ReadFile(t, harness.EnvoyPath), []byte(envoy.Version+"\x00"), []byte(envoyVersion+"\x00"))
	dir, name := t.TempDir(), filepath.Base(envoyDeb(t))
	binary := filepath.Join(dir, "envoy")
	must.NoError(t, os.WriteFile(binary, content, 0o600))
	runIn(t, ".", "env", "ENVOY_"+strings.ToUpper(runtime.GOARCH)+"="+binary, "ENVOY_ORIGIN=https://example.org/envoy",
		"python3", "scripts/package/envoy.py", "--nfpm", must.Get(harness.Fixtures.Nfpm(t.Context()))(t),
		"--out", dir, "--version", strings.Split(name, "_")[1], "--compression", "zstd")
	return envoyVersion, filepath.Join(dir, name)
}
