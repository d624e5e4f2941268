package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const (
	sitesPage     = "docs/sites.md"
	wireGuardPage = "docs/wireguard.md"
)

func TestSitesPageCommandsAreCovered(t *testing.T) {
	t.Parallel()
	const sites, wireGuard = "TestLongSitesServeTheirOwnRequestsWhileTheLinkIsCut", "TestFleetRunsOverWireGuard"
	assertCommandsCovered(t, sitesPage, commandsOf(t, sitesPage, wireGuardPage), map[string]string{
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

		"(umask 077; wg genkey > /etc/wireguard/private.key)": wireGuard,
		"wg pubkey < /etc/wireguard/private.key":              wireGuard,
		"wg-quick up wg0":                                     wireGuard,
		"rollcall eds --ip 10.99.0.5":                         wireGuard,
		"rollcall join 10.99.0.5 TOKEN":                       wireGuard,
		"rollcall upstream -p 8081":                           wireGuard,
	})
}

// joinWithToken runs a join command of the manual on a host, with the token from the output of `rollcall invite`.
func (j joinHosts) joinWithToken(host, command, invitation string) {
	j.t.Helper()
	words := strings.Fields(invitation)
	j.script(host, strings.Replace(command, "TOKEN", words[len(words)-1], 1))
}

// allowOnlyWireGuard is a firewall that lets nothing but the tunnel's packets into a host.
const allowOnlyWireGuard = `nft 'table inet tunnel { chain in { type filter hook input priority 0; ` +
	`udp dport 51820 accept; iifname "eth0" drop; }; }'`

func TestFleetRunsOverWireGuard(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "wg-quick", "wireguard-tools")
	prereq.Program(t, "wireguard-go", "wireguard-go") // wg-quick uses it if the kernel has no WireGuard.
	const first, second = "203.0.113.5", "203.0.113.7"
	j := joinHosts{newReadmeHosts(t, first, second)}
	line := func(prefix string) string { return commandsStarting(t, wireGuardPage, prefix)[0] }

	dirs, publicKeys := map[string]string{first: t.TempDir(), second: t.TempDir()}, make(map[string]string)
	for host, dir := range dirs {
		createKey := codeBlockWith(t, wireGuardPage, "sh", "wg genkey")
		publicKeys[host] = j.script(host, strings.ReplaceAll(createKey, "/etc/wireguard", dir))
	}
	config := codeBlockWith(t, wireGuardPage, "ini", "[Interface]")
	swapped := strings.NewReplacer("10.99.0.5", "10.99.0.7", "10.99.0.7", "10.99.0.5", second, first).Replace(config)
	for _, end := range []struct{ host, peer, config string }{{first, second, config}, {second, first, swapped}} {
		// The file's name is that of the interface. It must be unique, because the hosts share /run/wireguard.
		file := filepath.Join(dirs[end.host], fmt.Sprintf("wg%d-%d.conf", os.Getpid(), j.index[end.host]))
		text := strings.NewReplacer("/etc/wireguard", dirs[end.host], "PEER_PUBLIC_KEY", publicKeys[end.peer]).
			Replace(j.renames.Replace(end.config))
		must(t, 0, os.WriteFile(file, []byte(text+"\n"), 0o600))
		j.script(end.host, allowOnlyWireGuard)
		// The shell stays, because wireguard-go would be killed along with its process group.
		up := strings.Replace(line("wg-quick up"), "wg0", file, 1)
		awaitLog(t, j.startOn(end.host, "sh -c '"+up+" && echo tunnel started && sleep infinity'"), "tunnel started")
		t.Cleanup(func() {
			ctx, cancel := context.WithTimeout(context.Background(), waitTimeout) // The test's own has ended.
			defer cancel()
			if err := j.startOn(end.host, "wg-quick down "+file).Wait(ctx); err != nil {
				t.Errorf("stop the tunnel: %v", err)
			}
		})
	}

	j.startFirstServer(first, line("rollcall eds --ip 10.99"))
	j.joinWithToken(second, line("rollcall join 10.99"), j.script(first, "rollcall invite"))
	j.startOn(second, "rollcall upstream -p 8081")
	j.awaitEnvoyResponse(j.startOn(first, "rollcall envoy run --dynamic"), first)
	j.awaitOutput(first, "rollcall hosts myservice", "10.99.0.7:8081")
}
