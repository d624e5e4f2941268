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

func TestProductionCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	const firewall = "TestFirewallTableListsEveryPortThatAFleetUses"
	// TestLongFromAnEmptyMachineToProduction checks for itself that it runs the rest of this page.
	docs.AssertCoveredByPrefix(t, docs.FirewallSection, map[string]string{"rollcall run": firewall})
	docs.AssertCoveredByPrefix(t, docs.EnvoyPage, map[string]string{
		"rollcall envoy run": firewall,
		"curl -X POST":       "TestReleaseUnitReloadsWithoutLosingRequests",
	})
}

func TestDownloadedEnvoyCanBeInstalled(t *testing.T) {
	harness.Parallel(t)
	bin := t.TempDir()
	cache := cmp.Or(os.Getenv("ROLLCALL_CACHE"), filepath.Join(must.Get(os.UserCacheDir())(t), "rollcall"))
	paths := strings.NewReplacer("~/.cache/rollcall", cache, "/usr/local/bin", bin)
	script := paths.Replace(docs.CodeBlockWith(t, docs.InstallPage, "sh", "make envoy") + "\n/usr/local/bin/envoy --version")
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
	j.Script(first, docs.Command(t, docs.MonitoringPage, "(umask 077"))
	j.StartFirstServer(first, "rollcall eds --ip "+first+" --http-tokens tokens")
	j.Script(second, j.Script(first, docs.Command(t, docs.MachinesPage, "rollcall invite --role eds")+" --yes"))
	j.StartOn(second, "rollcall eds --http-tokens tokens")

	// The hosts share a working directory, so the token is already where Prometheus looks for it.
	j.Script(first, "cp /etc/rollcall/machine/ca.pem .")
	config := j.Renames.Replace(docs.CodeBlockWith(t, docs.MonitoringPage, "yaml", "job_name: rollcall-eds"))
	must.NoError(t, os.WriteFile(filepath.Join(j.Home, "prometheus.yaml"), []byte(config), 0o600))
	j.StartOn(monitor, "prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address=127.0.0.1:9090")
	j.AwaitOutput(monitor, "curl -sS '127.0.0.1:9090/api/v1/query?query=count(rollcall_build_info)'", `,"2"]`)

	j.AwaitOutput(monitor, "curl -sS --cacert ca.pem https://10.0.0.5:8080/metrics", `"status":401`)
	j.Script(monitor, "curl -sS --fail --cacert ca.pem https://10.0.0.5:8080/readyz")
	j.AwaitOutput(first, docs.Command(t, docs.MonitoringPage, "rollcall status"), "all is well")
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
	setRoute := docs.Command(t, docs.RoutesPage, "rollcall route set shop")
	docs.AssertNoWarning(t, setRoute, j.Script(server, setRoute+" 2>&1"))
	j.Script(server, "rollcall lb-policy shop least_request")
	awaitStatus("shop.example.org", "200")

	commands := sectionCommands(t, docs.OverridesPage, retireHeading, 2)
	removeRoute, undo := commands[0], commands[1]
	docs.Printed(t, docs.OverridesPage, removeRoute).Check(t, j.Script(server, removeRoute))
	awaitStatus("shop.example.org", "404")
	must.NoError(t, shop.Stop(harness.Context(t)))
	docs.AssertNoWarning(t, undo, j.Script(server, undo+" 2>&1"))
	awaitStatus("shop", "404")

	j.Script(web, docs.Command(t, docs.MachinesPage, "rollcall leave"))
	revoke := docs.Command(t, docs.MachinesPage, "rollcall machines revoke")
	docs.Printed(t, docs.MachinesPage, revoke).Check(t, j.Script(server, revoke))
}
