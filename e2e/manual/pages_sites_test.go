package manual

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestBalancingPageCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	const sites = "TestLongSitesServeTheirOwnRequestsWhileTheLinkIsCut"
	by := map[string]string{
		"rollcall eds --ip 10.0.0.5 --near region":              sites,
		"rollcall eds --ip 10.0.0.5":                            sites,
		"rollcall eds":                                          sites,
		"rollcall invite --role eds --from 10.1.0.5":            sites,
		"rollcall join 10.0.0.5 TOKEN --region us":              sites,
		"rollcall eds --near region":                            sites,
		"rollcall join 10.0.0.5 TOKEN --region eu --zone eu-1a": sites,
		"rollcall upstream -p 8081 --service shop":              sites,
		"rollcall envoy run --dynamic":                          sites,
		"rollcall join --region eu":                             sites,
		"rollcall status":                                       sites,
	}
	docs.AssertCovered(t, docs.BalancingPage, docs.Commands(t, docs.BalancingPage),
		withSections(t, by, "TestPagesRunOnOneMachine", balancingSections...))
}

const wireGuardSection = docs.SecurityPage + "#Encrypt with WireGuard"

// allowOnlyWireGuard is a firewall that lets nothing but the tunnel's packets into a host.
const allowOnlyWireGuard = `nft 'table inet tunnel { chain in { type filter hook input priority 0; ` +
	`udp dport 51820 accept; iifname "eth0" drop; }; }'`

func TestFleetRunsOverWireGuard(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "wg-quick", "wireguard-tools")
	prereq.Program(t, "wireguard-go", "wireguard-go") // wg-quick uses it if the kernel has no WireGuard.
	const first, second = "203.0.113.5", "203.0.113.7"
	j := lan.New(t, first, second)
	line := func(prefix string) string { return docs.Command(t, wireGuardSection, prefix) }

	dirs, publicKeys := map[string]string{first: t.TempDir(), second: t.TempDir()}, make(map[string]string)
	for host, dir := range dirs {
		createKey := docs.CodeBlockWith(t, wireGuardSection, "sh", "wg genkey")
		publicKeys[host] = j.Script(host, strings.ReplaceAll(createKey, "/etc/wireguard", dir))
	}
	config := docs.CodeBlockWith(t, wireGuardSection, "ini", "[Interface]")
	swapped := strings.NewReplacer("10.99.0.5", "10.99.0.7", "10.99.0.7", "10.99.0.5", second, first).Replace(config)
	for _, end := range []struct{ host, peer, config string }{{first, second, config}, {second, first, swapped}} {
		// The file's name is that of the interface. It must be unique, because the hosts share /run/wireguard.
		file := filepath.Join(dirs[end.host], fmt.Sprintf("wg%d-%d.conf", os.Getpid(), j.Index[end.host]))
		text := strings.NewReplacer("/etc/wireguard", dirs[end.host], "PEER_PUBLIC_KEY", publicKeys[end.peer]).
			Replace(j.Renames.Replace(end.config))
		must.NoError(t, os.WriteFile(file, []byte(text+"\n"), 0o600))
		j.Script(end.host, allowOnlyWireGuard)
		// The shell stays, because wireguard-go would be killed along with its process group.
		up := strings.Replace(line("wg-quick up"), "wg0", file, 1)
		harness.AwaitLog(t, j.StartOn(end.host, "sh -c '"+up+" && echo tunnel started && sleep infinity'"), "tunnel started")
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), harness.Timeout) // The test's own has ended.
			defer cancel()
			if err := j.StartOn(end.host, "wg-quick down "+file).Wait(ctx); err != nil {
				t.Errorf("stop the tunnel: %v", err)
			}
		})
	}

	j.StartFirstServer(first, line("rollcall eds --ip 10.99"))
	j.JoinWithToken(second, line("rollcall join 10.99"), j.Script(first, "rollcall invite"))
	j.StartOn(second, "rollcall upstream -p 8081")
	j.AwaitEnvoyResponse(j.StartOn(first, "rollcall envoy run --dynamic"), first)
	j.AwaitOutput(first, "rollcall hosts myservice", "10.99.0.7:8081")
}
