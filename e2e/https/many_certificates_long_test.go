package https

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// withFewInotifyInstances runs rollcall in a user namespace that has Linux's default limit on inotify instances. Its
// temporary directory is too long for the path of a socket.
const withFewInotifyInstances = `#!/bin/sh
export TMPDIR="$TMPDIR/$(printf %%0110d 0)"
mkdir -p "$TMPDIR"
exec unshare --user --map-root-user sh -ec 'echo 128 >/proc/sys/user/max_inotify_instances; exec "$@"' sh %s "$@"
`

func TestReleaseEnvoyServesAThousandCertificates(t *testing.T) {
	harness.Alone(t)
	prereq.Program(t, "unshare", "util-linux")
	for version, path := range harness.SupportedEnvoys(t) {
		t.Run(version, func(t *testing.T) {
			h := harness.New(t)
			h.Options.Envoy = path
			h.EnvoyRunner = filepath.Join(t.TempDir(), "runner")
			must.NoError(t, harness.WriteScript(h.EnvoyRunner, fmt.Appendf(nil, withFewInotifyInstances, harness.Binary)))
			c := h.NewHTTPS()
			var hosts []string
			for i := range 1000 {
				hosts = append(hosts, fmt.Sprintf("h%d.example.test", i))
				c.Issue(hosts[i])
			}
			h.AddEDS()
			h.AddUpstream("--service", "shop", "--route", hosts[0])
			started := time.Now()
			h.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", c.LiveDir())
			for _, host := range hosts {
				c.AwaitCertificate(host, host, nil)
			}
			t.Logf("all hosts were served %s after the start", time.Since(started))

			client := c.Caller(hosts[0])
			c.Eventually("the shop", func(ctx context.Context) error { return client.Get(ctx).Failure() })
			before := c.AwaitCertificate(hosts[0], hosts[0], nil)
			load := localfleet.StartLoad(harness.ContextFor(t, 3*harness.Timeout), client, 100)
			c.Issue(hosts[0])
			c.AwaitCertificate(hosts[0], hosts[0], before)
			started = time.Now()
			c.Issue("new.example.test")
			c.AwaitCertificate("new.example.test", "new.example.test", nil)
			t.Logf("a further host was served after %s", time.Since(started))
			t.Logf("%d requests were answered", len(h.AssertNoFailures(load)))

			dump := must.Get(exec.CommandContext(t.Context(), "curl", "-sS",
				"http://"+h.Addresses.Admin+"/config_dump?resource=dynamic_active_secrets").Output())(t)
			const redacted, pemStart = "W3JlZGFjdGVkXQ==", "LS0tLS1CRUdJTiBQUklWQVRF" // "[redacted]" and "-----BEGIN PRIVATE"
			if !strings.Contains(string(dump), redacted) || strings.Contains(string(dump), pemStart) {
				t.Errorf("Envoy's configuration dump does not hide the keys: %.2000s", dump)
			}
		})
	}
}
