package e2e

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const migratingPage = "docs/migrating.md"

// coveredByPrefix fails the test unless every command of the page begins with one of the prefixes. Each prefix maps to
// the test that runs such commands.
func coveredByPrefix(t *testing.T, page string, tests map[string]string) {
	t.Helper()
	by := make(map[string]string)
	for prefix, test := range tests {
		for _, line := range commandsStarting(t, page, prefix) {
			by[line] = test
		}
	}
	assertCommandsCovered(t, page, commandsOf(t, page), by)
}

func TestMigratingCommandsAreCovered(t *testing.T) {
	t.Parallel()
	coveredByPrefix(t, migratingPage, map[string]string{
		"rollcall run":    "TestConsulNamesResolveAfterMigrating",
		"rollcall eds":    "TestConsulNamesResolveAfterMigrating",
		"dig":             "TestConsulNamesResolveAfterMigrating",
		"docker run":      "TestLabelsTranslatedFromTraefikCreateTheRoute",
		"rollcall routes": "TestLabelsTranslatedFromTraefikCreateTheRoute",
	})
}

func TestConsulNamesResolveAfterMigrating(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "dig", "bind9-dnsutils")
	prereq.Program(t, "curl", "curl")
	const host = "10.0.0.5"
	j := joinHosts{newReadmeHosts(t, host)}
	j.startOn(host, commandsStarting(t, migratingPage, "rollcall eds")[0])
	j.startOn(host, commandsStarting(t, migratingPage, "rollcall run")[0])
	j.awaitPrinted(host, printed(t, migratingPage, commandsStarting(t, migratingPage, "dig")[0]))
	j.awaitOutput(host, "dig @127.0.0.1 -p 8600 +short _web._tcp.service.consul SRV", " 9000 ")
	j.awaitOutput(host, "curl -sS '127.0.0.1:8500/v1/health/service/web?passing&tag=version=2'", `"Port":9000`)
}

func TestLabelsTranslatedFromTraefikCreateTheRoute(t *testing.T) {
	t.Parallel()
	h := newEngine(t)
	h.write("/root/routes.yaml", 0o600, []byte(codeBlockWith(t, migratingPage, "yaml", "shop: [")))
	h.sh(`systemctl stop 'run-*'
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --gossip 10.0.0.5:7946 \
	--gossip-key-file /root/gossip.key --route-policy /root/routes.yaml
systemd-run --quiet --unit agent rollcall agent --join 10.0.0.5 --gossip-key-file /root/gossip.key`)
	h.sh(onEngineAddress(commandsStarting(t, migratingPage, "docker run")[0]))
	h.awaitInService("shop", 1)
	list := commandsStarting(t, migratingPage, "rollcall routes")[0]
	h.sh("until " + list + " | grep -q shop.example.org; do sleep 0.05; done")
	printed(t, migratingPage, list).check(t, h.sh(list))
	h.sh("systemctl stop agent; docker rm --force --time 0 --all")
}
