package manual

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// listenersPage has the command that opens a plain Envoy to other machines.
const listenersPage = "docs/envoy.md"

func TestProductionCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	const firewall, retired = "TestFirewallTableListsEveryPortThatAFleetUses", "TestServiceAndMachineAreRetired"
	docs.AssertCoveredByPrefix(t, docs.FirewallPage, map[string]string{"rollcall run": firewall})
	docs.AssertCoveredByPrefix(t, listenersPage, map[string]string{
		"rollcall envoy run": firewall,
		"curl -X POST":       "TestReleaseUnitReloadsWithoutLosingRequests",
	})
	drainTests := make(map[string]string)
	for _, step := range stepsOf(t, docs.DrainPage) {
		drainTests[step.command] = cmp.Or(sectionTests[step.section], "TestOperatorPagesWorkAsDocumented")
	}
	docs.AssertCovered(t, docs.DrainPage, docs.Commands(t, docs.DrainPage), drainTests)
	docs.AssertCoveredByPrefix(t, docs.MonitoringPage, map[string]string{
		"rollcall status": "TestOperatorPagesWorkAsDocumented",
		"(umask 077":      "TestPrometheusScrapesAJoinedFleetWithAToken",
	})
	docs.AssertCoveredByPrefix(t, docs.MachinesPage, map[string]string{
		"rollcall invite ":     firewall,
		"rollcall invitations": "TestInvitationsAreListedAndCancelledAtAnyServer",
		"rollcall leave":       retired,
		"rollcall machines":    retired,
	})
}

// machinesCommand returns the first command on the page about machines that begins with prefix.
func machinesCommand(t *testing.T, prefix string) string {
	t.Helper()
	return docs.CommandsStarting(t, docs.MachinesPage, prefix)[0]
}

// productionCommand returns the first command that begins with prefix, among those whose ports the firewall must allow.
func productionCommand(t *testing.T, prefix string) string {
	t.Helper()
	for _, command := range docs.Commands(t, docs.FirewallPage, listenersPage) {
		if strings.HasPrefix(command, prefix) {
			return command
		}
	}
	t.Fatalf("neither %s nor %s has a command that begins with %q", docs.FirewallPage, listenersPage, prefix)
	return ""
}

func TestDownloadedEnvoyCanBeInstalled(t *testing.T) {
	harness.Parallel(t)
	bin := t.TempDir()
	cache := cmp.Or(os.Getenv("ROLLCALL_CACHE"), filepath.Join(must.Get(os.UserCacheDir())(t), "rollcall"))
	paths := strings.NewReplacer("~/.cache/rollcall", cache, "/usr/local/bin", bin)
	script := paths.Replace(docs.CodeBlockWith(t, docs.InstallationReference, "sh", "make envoy") + "\n/usr/local/bin/envoy --version")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", script, err, out)
	}
}

func TestPrometheusScrapesAJoinedFleetWithAToken(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "prometheus", "prometheus")
	prereq.Program(t, "curl", "curl")
	const first, second, monitor = "10.0.0.5", "10.0.0.6", "10.0.0.9"
	j := lan.New(t, first, second, monitor)
	j.Script(first, docs.CommandsStarting(t, docs.MonitoringPage, "(umask 077")[0])
	j.StartFirstServer(first, "rollcall eds --ip "+first+" --http-tokens tokens")
	j.Script(second, j.Script(first, machinesCommand(t, "rollcall invite")+" --yes"))
	j.StartOn(second, "rollcall eds --http-tokens tokens")

	// The hosts share a working directory, so the token is already where Prometheus looks for it.
	j.Script(first, "cp /etc/rollcall/machine/ca.pem .")
	config := j.Renames.Replace(docs.CodeBlockWith(t, docs.MonitoringPage, "yaml", "scrape_configs"))
	must.NoError(t, os.WriteFile(filepath.Join(j.Home, "prometheus.yaml"), []byte(config), 0o600))
	j.StartOn(monitor, "prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address=127.0.0.1:9090")
	j.AwaitOutput(monitor, "curl -sS '127.0.0.1:9090/api/v1/query?query=count(rollcall_build_info)'", `,"2"]`)

	j.AwaitOutput(monitor, "curl -sS --cacert ca.pem https://10.0.0.5:8080/metrics", `"status":401`)
	j.Script(monitor, "curl -sS --fail --cacert ca.pem https://10.0.0.5:8080/readyz")
	j.AwaitOutput(first, docs.CommandsStarting(t, docs.MonitoringPage, "rollcall status")[0], "all is well")
}

func TestServiceAndMachineAreRetired(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "curl", "curl")
	const server, web = "10.0.0.5", "10.0.0.7"
	j := lan.New(t, server, web)
	j.StartFirstServer(server, "rollcall eds --ip "+server+" --forget 1s")
	j.StartOn(server, "rollcall envoy run --dynamic")
	j.Script(web, j.Script(server, "rollcall invite")+" --name web-1")
	shop := j.StartOn(web, "rollcall upstream --service shop")
	awaitStatus := func(host, status string) {
		t.Helper()
		j.AwaitOutput(server, "curl -s -o /dev/null -w '%{http_code}' -H 'host: "+host+"' 127.0.0.1:10000", status)
	}
	awaitStatus("shop", "200")
	setRoute := docs.CommandsStarting(t, docs.RoutingPage, "rollcall route set shop")[0]
	docs.AssertNoWarning(t, setRoute, j.Script(server, setRoute+" 2>&1"))
	j.Script(server, "rollcall lb-policy shop least_request")
	awaitStatus("shop.example.org", "200")

	commands := sectionCommands(t, docs.DrainPage, retireSection, 2)
	removeRoute, undo := commands[0], commands[1]
	docs.Printed(t, docs.DrainPage, removeRoute).Check(t, j.Script(server, removeRoute))
	awaitStatus("shop.example.org", "404")
	must.NoError(t, shop.Stop(harness.Context(t)))
	docs.AssertNoWarning(t, undo, j.Script(server, undo+" 2>&1"))
	awaitStatus("shop", "404")

	j.Script(web, machinesCommand(t, "rollcall leave"))
	revoke := machinesCommand(t, "rollcall machines revoke")
	docs.Printed(t, docs.MachinesPage, revoke).Check(t, j.Script(server, revoke))
}
