package install

import (
	"context"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const ownEnvoyUnit = `[Service]
User=envoy
ExecStart=/opt/envoy --disable-hot-restart --concurrency 1 --log-level warn -c /etc/envoy.yaml
`

// The reader of "Use your own Envoy" creates a fleet alongside a running Envoy, starts the Go application of "Register an
// application", connects that Envoy, and takes it off rollcall again.
func TestLongFleetWithOwnEnvoyAndGoApplication(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	hello, deb := docs.BuildGoProgram(t, docs.ApplicationsPage, "WithMachine"), rollcallDeb(t)
	systemd.Reserve(t)
	m := &systemd.Host{Machine: systemd.Boot(t, systemdhost.Options{PrivateNetwork: true}), Fleet: harness.New(t)}
	command := func(prefix string) string { return docs.Command(t, docs.OwnEnvoyPage, prefix) }
	block := func(text string) string { return docs.CodeBlockWith(t, docs.OwnEnvoyPage, "yaml", text) + "\n" }
	await := func(line string) {
		t.Helper()
		harness.Eventually(t, func(ctx context.Context) error {
			_, err := m.Run(ctx, "sh", "-ec", line)
			return err
		})
	}
	// The reader's Envoy has the listener of the sample, which is on the port that rollcall's Envoy would use.
	_, listener, _ := strings.Cut(string(harness.ReadFile(t, "envoy/own.yaml")), "\nstatic_resources:\n")
	listener, _, _ = strings.Cut(listener, "  clusters:\n")
	restartWith := func(beforeClusters, clusters string) {
		t.Helper()
		indented := strings.ReplaceAll("\n"+clusters, "\n", "\n  ")
		m.WriteFile("/etc/envoy.yaml", 0o644, []byte(beforeClusters+"  clusters:"+indented))
		m.Sh("systemctl restart envoy")
	}
	restartEnvoy := func(settings, clusters string) { restartWith(settings+"static_resources:\n"+listener, clusters) }
	const request = "curl -sS --noproxy '*' http://127.0.0.1:10000/"
	static := strings.ReplaceAll(block("type: STATIC"), "10.0.0.7", "10.0.0.5")

	copyToMachine(t, m.Machine, "/root", deb)
	m.Sh("rm -f /var/lib/man-db/auto-update; dpkg -i /root/rollcall_*.deb; useradd --system envoy")
	m.Sh("ip address add 10.0.0.5/32 dev lo")
	m.WriteFile("/opt/envoy", 0o755, harness.ReadFile(t, harness.EnvoyPath))
	m.WriteFile("/etc/systemd/system/envoy.service", 0o644, []byte(ownEnvoyUnit))
	restartEnvoy("", static)
	await(request)

	harness.AssertContains(t, m.Sh(command("rollcall init")+" 2>&1 || true"), "`"+command("systemctl mask")+"`")
	m.Sh(command("systemctl mask"))
	harness.AssertContains(t, m.Sh(command("rollcall init")), "Created a new fleet at 10.0.0.5")
	harness.AssertContains(t, m.Sh("rollcall init"), "Nothing needed to be changed")

	m.WriteFile("/usr/local/bin/hello", 0o755, harness.ReadFile(t, hello))
	// A user who is not in the group rollcall is told so.
	await("timeout 2 setpriv --reuid envoy --regid envoy --clear-groups env HOME=/nonexistent " +
		"/usr/local/bin/hello 2>&1 | grep 'the group rollcall'")
	m.WriteFile("/etc/systemd/system/hello.service", 0o644, []byte(docs.CodeBlockWith(t, docs.ApplicationsPage, "ini", "/usr/local/bin/hello")))
	m.Sh(docs.Command(t, docs.ApplicationsPage, "systemctl enable"))
	await(command("rollcall hosts") + " | grep '10.0.0.5:9001 *up'")
	const asApplication = `nsenter --mount --target "$(systemctl show --value -p MainPID hello)" ` +
		"setpriv --reuid nobody --regid rollcall --clear-groups "
	m.Sh(asApplication + "cat /etc/rollcall/machine/gossip.key >/dev/null")
	for _, file := range []string{"machine-key.pem", "private/machine-key.pem", "authority"} {
		m.Sh("test -s /etc/rollcall/machine/" + file)
		m.Sh("! " + asApplication + "grep -q . /etc/rollcall/machine/" + file)
	}

	m.Sh(command("usermod"))
	generated := m.Sh("cd /root; " + command("rollcall envoy bootstrap") + "; cat generated.yaml")
	ownRoutes, _, _ := strings.Cut(string(harness.ReadFile(t, "envoy/own-routes.yaml")), "\n  clusters:\n")
	restartWith(ownRoutes+"\n", firstCluster(t, generated))
	await(request + " | grep -x hello")

	restartEnvoy(block("retry_policy"), firstCluster(t, generated)+block("eds_cluster_config"))
	await(request + " | grep -x hello")
	await(command("rollcall clients") + " | grep envoy-1")
	m.Sh("rollcall drain myservice 10.0.0.5:9001 --for 1h --yes --wait")
	harness.AssertContains(t, m.Sh(request), "no healthy upstream")

	restartEnvoy("", static)
	await(request + " | grep -x hello") // The drain is still active.
	await(command("rollcall clients") + " >/root/clients; ! grep envoy-1 /root/clients")

	// The masked unit must not keep the package from stopping the others.
	m.Sh("dpkg -r rollcall")
	m.Sh("! systemctl is-active rollcall-eds")
	m.Sh(request + " | grep -x hello")
}

// firstCluster copies xds_cluster from a generated bootstrap as the page describes, and removes its indentation.
func firstCluster(t *testing.T, bootstrap string) string {
	t.Helper()
	_, clusters, _ := strings.Cut(bootstrap, "\n  clusters:\n  ")
	first, _, _ := strings.Cut(clusters, "\n  - ")
	if !strings.HasPrefix(first, "- circuit_breakers:") || !strings.Contains(first, "\n    name: xds_cluster\n") {
		t.Fatalf("the first cluster is not as %s describes it:\n%s", docs.OwnEnvoyPage, first)
	}
	return strings.ReplaceAll(first, "\n  ", "\n") + "\n"
}
