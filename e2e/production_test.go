package e2e

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	productionPage = "docs/production.md"
	monitoringPage = "docs/monitoring.md"
	machinesPage   = "docs/machines.md"
	retirePage     = "docs/retire.md"
)

func TestProductionCommandsAreCovered(t *testing.T) {
	t.Parallel()
	const firewall, retired = "TestFirewallTableListsEveryPortThatAFleetUses", "TestServiceAndMachineAreRetired"
	coveredByPrefix(t, productionPage, map[string]string{"rollcall envoy run": firewall, "rollcall run": firewall})
	coveredByPrefix(t, retirePage, map[string]string{"rollcall route rm": retired, "rollcall undo": retired})
	coveredByPrefix(t, monitoringPage, map[string]string{
		"rollcall status": "TestOperatorsPages",
		"(umask 077":      "TestPrometheusScrapesAJoinedFleetWithAToken",
	})
	coveredByPrefix(t, machinesPage, map[string]string{
		"rollcall invite ":     firewall,
		"rollcall invitations": "TestInvitationsAreListedAndCancelledAtAnyServer",
		"rollcall leave":       retired,
		"rollcall machines":    retired,
	})
}

// machinesCommand returns the first command on the page about machines that begins with prefix.
func machinesCommand(t *testing.T, prefix string) string {
	t.Helper()
	return commandsStarting(t, machinesPage, prefix)[0]
}

// productionCommand returns the first command on the production page that begins with prefix.
func productionCommand(t *testing.T, prefix string) string {
	t.Helper()
	return commandsStarting(t, productionPage, prefix)[0]
}

func TestDownloadedEnvoyCanBeInstalled(t *testing.T) {
	t.Parallel()
	bin := t.TempDir()
	cache := cmp.Or(os.Getenv("ROLLCALL_CACHE"), filepath.Join(mustFunc(os.UserCacheDir())(t), "rollcall"))
	paths := strings.NewReplacer("~/.cache/rollcall", cache, "/usr/local/bin", bin)
	script := paths.Replace(codeBlockWith(t, installationReference, "sh", "make envoy") + "\n/usr/local/bin/envoy --version")
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = ".."
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", script, err, out)
	}
}

func TestPrometheusScrapesAJoinedFleetWithAToken(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "prometheus", "prometheus")
	prereq.Program(t, "curl", "curl")
	const first, second, monitor = "10.0.0.5", "10.0.0.6", "10.0.0.9"
	j := joinHosts{newReadmeHosts(t, first, second, monitor)}
	j.script(first, commandsStarting(t, monitoringPage, "(umask 077")[0])
	j.startFirstServer(first, "rollcall eds --ip "+first+" --http-tokens tokens")
	j.script(second, j.script(first, machinesCommand(t, "rollcall invite")+" --yes"))
	j.startOn(second, "rollcall eds --http-tokens tokens")

	// The hosts share a working directory, so the token is already where Prometheus looks for it.
	j.script(first, "cp /etc/rollcall/machine/ca.pem .")
	config := j.renames.Replace(codeBlockWith(t, monitoringPage, "yaml", "scrape_configs"))
	must(t, 0, os.WriteFile(filepath.Join(j.home, "prometheus.yaml"), []byte(config), 0o600))
	j.startOn(monitor, "prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address=127.0.0.1:9090")
	j.awaitOutput(monitor, "curl -sS '127.0.0.1:9090/api/v1/query?query=count(rollcall_build_info)'", `,"2"]`)

	j.awaitOutput(monitor, "curl -sS --cacert ca.pem https://10.0.0.5:8080/metrics", `"status":401`)
	j.script(monitor, "curl -sS --fail --cacert ca.pem https://10.0.0.5:8080/readyz")
	j.awaitOutput(first, commandsStarting(t, monitoringPage, "rollcall status")[0], "all is well")
}

func TestServiceAndMachineAreRetired(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "curl", "curl")
	const server, web = "10.0.0.5", "10.0.0.7"
	j := joinHosts{newReadmeHosts(t, server, web)}
	j.startFirstServer(server, "rollcall eds --ip "+server+" --forget 1s")
	j.startOn(server, "rollcall envoy run --dynamic")
	j.script(web, j.script(server, "rollcall invite")+" --name web-1")
	shop := j.startOn(web, "rollcall upstream --service shop")
	awaitStatus := func(host, status string) {
		t.Helper()
		j.awaitOutput(server, "curl -s -o /dev/null -w '%{http_code}' -H 'host: "+host+"' 127.0.0.1:10000", status)
	}
	awaitStatus("shop", "200")
	j.script(server, commandsStarting(t, routingPage, "rollcall route set shop")[0]+"; rollcall lb-policy shop least_request")
	awaitStatus("shop.example.org", "200")

	removeRoute := commandsStarting(t, retirePage, "rollcall route rm")[0]
	printed(t, retirePage, removeRoute).check(t, j.script(server, removeRoute))
	awaitStatus("shop.example.org", "404")
	must(t, 0, shop.Stop(testContext(t, waitTimeout)))
	j.script(server, commandsStarting(t, retirePage, "rollcall undo")[0])
	awaitStatus("shop", "404")

	j.script(web, machinesCommand(t, "rollcall leave"))
	revoke := machinesCommand(t, "rollcall machines revoke")
	printed(t, machinesPage, revoke).check(t, j.script(server, revoke))
}
