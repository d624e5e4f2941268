package manual

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestMigratingCommandsAreCovered(t *testing.T) {
	harness.Parallel(t)
	docs.AssertCoveredByPrefix(t, docs.MigratingPage, map[string]string{
		"rollcall eds":  "TestConsulNamesResolveAfterMigrating",
		"dig":           "TestConsulNamesResolveAfterMigrating",
		"docker run -d": "TestLabelsTranslatedFromTraefikCreateTheRoute",
	})
	docs.AssertCoveredByPrefix(t, docs.CaddyExample, map[string]string{
		"docker compose": "TestReleaseCaddyBehindEnvoyServesFiles",
	})
}

func TestConsulNamesResolveAfterMigrating(t *testing.T) {
	harness.Parallel(t)
	prereq.Program(t, "dig", "bind9-dnsutils")
	prereq.Program(t, "curl", "curl")
	const host = "10.0.0.5"
	j := lan.New(t, host)
	j.StartOn(host, docs.Command(t, docs.MigratingPage, "rollcall eds"))
	j.StartOn(host, "rollcall run --service web --port 9000 --health / --tag version=2 -- "+
		"python3 -m http.server --bind 127.0.0.1 9000")
	j.AwaitPrinted(host, docs.Printed(t, docs.MigratingPage, docs.Command(t, docs.MigratingPage, "dig")))
	j.AwaitOutput(host, "dig @127.0.0.1 -p 8600 +short _web._tcp.service.consul SRV", " 9000 ")
	j.AwaitOutput(host, "curl -sS '127.0.0.1:8500/v1/health/service/web?passing&tag=version=2'", `"Port":9000`)
}

func TestLabelsTranslatedFromTraefikCreateTheRoute(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewPodmanHost(t)
	h.WriteFile("/root/routes.yaml", 0o600, []byte(docs.CodeBlockWith(t, docs.MigratingPage, "yaml", "shop: [")))
	h.Sh(`systemctl stop 'run-*'
systemd-run --quiet -E ROLLCALL_DATA_DIR=/root/data rollcall eds --gossip 10.0.0.5:7946 \
	--gossip-key-file /root/gossip.key --route-policy /root/routes.yaml
systemd-run --quiet --unit agent rollcall agent --join 10.0.0.5 --gossip-key-file /root/gossip.key`)
	h.Sh(systemd.OnPodmanHost(docs.Command(t, docs.MigratingPage, "docker run -d")))
	h.AwaitInService("shop", 1)
	h.Sh("until rollcall routes | grep -q shop.example.org; do sleep 0.05; done")
	want := docs.Output{Page: t.Name(), Command: "rollcall routes", Text: `
HOST              PATH  SERVICE  BY                 ACKED  SINCE  ENDS
shop              /     shop     its name           0/0    1s     -
shop.example.org  /api  shop     member, by policy  0/0    1s     -`}
	want.Check(t, h.Sh(want.Command))
	h.Sh("systemctl stop agent; docker rm --force --time 0 --all")
}
