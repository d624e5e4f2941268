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

const productionPage = "docs/production.md"

func TestProductionCommandsAreCovered(t *testing.T) {
	t.Parallel()
	coveredByPrefix(t, productionPage, map[string]string{
		"make envoy":         "TestDownloadedEnvoyCanBeInstalled",
		"install":            "TestDownloadedEnvoyCanBeInstalled",
		"rollcall invite":    "TestFirewallTableListsEveryPortThatAFleetUses",
		"rollcall envoy run": "TestFirewallTableListsEveryPortThatAFleetUses",
		"rollcall run":       "TestFirewallTableListsEveryPortThatAFleetUses",
		"rollcall status":    "TestPrometheusScrapesAJoinedFleetWithAToken",
		"(umask 077":         "TestPrometheusScrapesAJoinedFleetWithAToken",
		"rollcall route rm":  "TestServiceAndMachineAreRetired",
		"rollcall undo":      "TestServiceAndMachineAreRetired",
		"rollcall leave":     "TestServiceAndMachineAreRetired",
		"rollcall machines":  "TestServiceAndMachineAreRetired",
	})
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
	script := paths.Replace(codeBlockWith(t, productionPage, "sh", "make envoy") + "\n/usr/local/bin/envoy --version")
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
	j.script(first, productionCommand(t, "(umask 077"))
	j.startFirstServer(first, "rollcall eds --ip "+first+" --http-tokens tokens")
	j.script(second, j.script(first, productionCommand(t, "rollcall invite")+" --yes"))
	j.startOn(second, "rollcall eds --http-tokens tokens")

	// The hosts share a working directory, so the token is already where Prometheus looks for it.
	j.script(first, "cp /etc/rollcall/machine/ca.pem .")
	config := j.renames.Replace(codeBlockWith(t, productionPage, "yaml", "scrape_configs"))
	must(t, 0, os.WriteFile(filepath.Join(j.home, "prometheus.yaml"), []byte(config), 0o600))
	j.startOn(monitor, "prometheus --config.file=prometheus.yaml --storage.tsdb.path=tsdb --web.listen-address=127.0.0.1:9090")
	j.awaitOutput(monitor, "curl -sS '127.0.0.1:9090/api/v1/query?query=count(rollcall_build_info)'", `,"2"]`)

	j.awaitOutput(monitor, "curl -sS --cacert ca.pem https://10.0.0.5:8080/metrics", `"status":401`)
	j.script(monitor, "curl -sS --fail --cacert ca.pem https://10.0.0.5:8080/readyz")
	j.awaitPrinted(first, printed(t, productionPage, productionCommand(t, "rollcall status")))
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
	j.script(server, "rollcall route set shop.example.org shop; rollcall lb-policy shop least_request")
	awaitStatus("shop.example.org", "200")

	removeRoute := productionCommand(t, "rollcall route rm")
	printed(t, productionPage, removeRoute).check(t, j.script(server, removeRoute))
	awaitStatus("shop.example.org", "404")
	j.script(server, productionCommand(t, "rollcall undo"))
	must(t, 0, shop.Stop(testContext(t, waitTimeout)))
	awaitStatus("shop", "404")

	j.script(web, productionCommand(t, "rollcall leave"))
	revoke := productionCommand(t, "rollcall machines revoke")
	printed(t, productionPage, revoke).check(t, j.script(server, revoke))
}
