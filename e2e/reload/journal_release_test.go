package reload

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/pebble"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

func TestReleaseErrorPageLeadsToTheReasonInTheJournal(t *testing.T) {
	harness.Parallel(t)
	m := bootMachine(t)
	m.copy(harness.EnvoyPath, envoyBinary)
	m.install(".", filepath.Dir(harness.Binary))
	m.sh("rollcall init --ip " + pebble.FirstServer)
	chain, key, err := must.Get(certs.NewCA("authority for tests", 0))(t).Issue(certs.Leaf{Hosts: []string{pebble.ShopHost}})
	must.NoError(t, err)
	m.write("/etc/sites/shop.crt", string(chain))
	m.write("/etc/sites/shop.key", string(key))
	m.write(envoyConfig, tlsDirSettings)
	m.sh("ROLLCALL_JOINED=/etc/rollcall/machine; " + pebble.ListShop)
	m.sh("rollcall route set " + pebble.ShopHost + " shop; rollcall pin shop 127.0.0.1:9 --yes; systemctl reload rollcall-envoy")

	page := m.sh("curl -sSk --noproxy '*' -H 'Accept: text/html' --connect-to ::127.0.0.1: https://" + pebble.ShopHost + "/pay")
	id := regexp.MustCompile(`>([0-9a-f]{8})-`).FindStringSubmatch(page)
	if id == nil {
		t.Fatalf("the page has no ID:\n%s", page)
	}
	examples := map[string]string{`id=\w+`: "id=" + id[1], `--since \S+ --until \S+`: "--since -2min --until now"}
	for _, command := range docs.CommandsStarting(t, docs.TroubleshootingPage, "journalctl") {
		for example, actual := range examples {
			command = regexp.MustCompile(example).ReplaceAllString(command, actual)
		}
		lines := m.sh("until " + command + " | grep path=/pay; do sleep 0.5; done")
		harness.AssertContains(t, lines, id[1], "service=shop", `reason="could not connect to the endpoint"`)
		t.Logf("%s\n%s", command, lines)
	}
}
