package https

import (
	"fmt"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
)

// The machine has loopback alone: all names lead there.
const (
	startPebble = `ip link set lo up; ip address add 10.0.0.5/32 dev lo; cd /root
echo 127.0.0.1 shop.example.org cart.example.org wiki.apps.example.org >>/etc/hosts
rollcall certs init --dir pebble; cat pebble/ca.pem >>/etc/ssl/certs/ca-certificates.crt
echo '{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80, "tlsPort": 443,
	"certificate": "/root/pebble/eds.pem", "privateKey": "/root/pebble/eds-key.pem"}}' >pebble.json
systemd-run --quiet pebble-challtestsrv -http01 '' -https01 '' -tlsalpn01 '' -defaultIPv6 '' -dns01 127.0.0.1:8053 -management 127.0.0.1:8055
systemd-run --quiet -E PEBBLE_VA_NOSLEEP=1 -E PEBBLE_WFE_NONCEREJECT=0 -E PEBBLE_AUTHZREUSE=0 pebble -config /root/pebble.json -dnsserver 127.0.0.1:8053
until curl -sf https://localhost:15000/roots/0 -o root.pem; do sleep 0.1; done; cat root.pem >>/etc/ssl/certs/ca-certificates.crt
mkdir -p .pki/nssdb; certutil -d sql:.pki/nssdb -N --empty-password; certutil -d sql:.pki/nssdb -A -t C,, -n pebble -i root.pem`
	directory = "https://localhost:14000/dir"

	// setTXT answers a challenge by DNS, as certbot and lego call it.
	setTXT = `#!/bin/sh
curl -sSf 127.0.0.1:8055/set-txt -d "{\"host\": \"${2:-_acme-challenge.$CERTBOT_DOMAIN.}\", \"value\": \"${3:-$CERTBOT_VALIDATION}\"}"
`
)

// newEdge boots a machine as the package leaves it, with an authority for tests, a fleet that it has joined, and three services.
func newEdge(t *testing.T) *systemd.Host {
	t.Helper()
	h := systemd.NewHost(t, true)
	for from, to := range map[string]string{
		harness.EnvoyPath: "/usr/local/bin/envoy", "e2e/testdata/keeps.py": "/root/keeps.py", "packaging/scripts/postinstall.sh": "/root/postinstall.sh",
	} {
		h.WriteFile(to, 0o755, harness.ReadFile(t, from))
	}
	h.WriteFile("/etc/systemd/system/rollcall-envoy.service", 0o644, harness.ReadFile(t, "packaging/systemd/rollcall-envoy.service"))
	h.WriteFile("/etc/rollcall/envoy.yaml", 0o644, harness.ReadFile(t, "packaging/config/envoy.yaml"))
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("ip: 10.0.0.5\ndata-dir: /var/lib/rollcall\n"))
	h.WriteFile("/usr/local/bin/set-txt", 0o755, []byte(setTXT))
	h.SlowSh(startPebble)
	h.Sh("/root/postinstall.sh; systemctl start rollcall-eds; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done")
	for service, host := range map[string]string{"shop": "shop", "cart": "cart", "wiki": "wiki.apps"} {
		route := strings.NewReplacer("shop.", host+".", "shop", service).Replace(docs.Command(t, docs.HTTPSPage, "rollcall route set"))
		h.Sh(fmt.Sprintf("systemd-run --quiet rollcall upstream -p 0 --service %s; until %s; do sleep 0.2; done", service, route))
	}
	h.Sh(`sed -i -E 's/^#(listen|redirect|tls-dir)/\1/' /etc/rollcall/envoy.yaml`)
	return h
}

// getsCertificates runs the lines for three hosts, and one that renews the first, while a caller keeps its connection.
func getsCertificates(h *systemd.Host, first, wildcard, renew string) {
	h.T.Helper()
	h.Sh(docs.Command(h.T, docs.HTTPSPage, "systemctl") + "; until curl -s shop.example.org; do sleep 0.1; done")
	h.SlowSh(first)
	h.SlowSh(strings.ReplaceAll(first, "shop.", "cart."))
	h.Sh("until rollcall status | grep 'wiki.apps.example.org: the host has a route but no certificate'; do sleep 0.2; done")
	h.SlowSh(wildcard)
	for _, name := range []string{"shop", "cart", "wiki.apps"} {
		id := h.Sh(fmt.Sprintf("until curl -sfL http://%s.example.org/; do sleep 0.1; done", name))
		h.SlowSh(fmt.Sprintf("DBUS_SYSTEM_BUS_ADDRESS=disabled: chromium --headless --no-sandbox --dump-dom https://%s.example.org/ >/root/page", name))
		page := h.Sh("cat /root/page")
		if len(id) != 36 || !strings.Contains(page, id) {
			h.T.Errorf("%s: curl gets %q, and Chromium %.300s", name, id, page)
		}
	}
	const serial = "curl -s -o /dev/null -w '%{certs}' https://shop.example.org | grep -m 1 Serial"
	h.Sh(serial + " >/root/before; systemd-run --quiet -E SSL_CERT_FILE=/root/root.pem -p StandardOutput=file:/root/kept python3 /root/keeps.py shop.example.org /root/enough")
	h.Sh("until grep connected /root/kept; do sleep 0.1; done")
	h.SlowSh(renew)
	h.Sh("while " + serial + " | cmp -s /root/before; do sleep 0.1; done; " + serial)
	h.T.Log(h.Sh("touch /root/enough; while pgrep -f '^[^ ]*python3 /root/keeps' >/dev/null; do sleep 0.1; done; cat /root/kept; grep -q asked /root/kept"))
	h.Sh("until rollcall status; do sleep 0.2; done; rollcall security check --pid " + h.Property("rollcall-envoy", "MainPID"))
	if n := h.Property("rollcall-envoy", "NRestarts"); n != "0" {
		h.T.Errorf("Envoy was restarted %s times", n)
	}
}

func TestReleaseCertbotGetsAndRenewsCertificatesThroughEnvoy(t *testing.T) {
	harness.Parallel(t)
	h := newEdge(t)
	h.WriteFile("/etc/letsencrypt/cli.ini", 0o644, []byte("server = "+directory+"\nemail = you@example.org\nagree-tos = true\nnon-interactive = true\n"))
	lines := docs.CommandsStarting(t, docs.HTTPSPage, "certbot")
	wildcard := strings.NewReplacer("--standalone", "--manual --preferred-challenges dns --manual-auth-hook set-txt", "shop.example.org", "'*.apps.example.org'")
	getsCertificates(h, lines[0], wildcard.Replace(lines[0]), lines[1]+" --force-renewal --no-random-sleep-on-renew")

	line := docs.Command(t, docs.HTTPSPage, "rollcall envoy run --dynamic --listen")
	h.Sh("systemctl stop rollcall-envoy")
	if said := h.Sh("! runuser -u rollcall-envoy -G rollcall -g rollcall-envoy -- env PATH=/usr/local/bin:$PATH " + line + " 2>&1"); !strings.Contains(said, "needs permission to use ports below 1024") {
		t.Errorf("without the unit it says %s", said)
	}
	h.Sh("systemd-run --quiet " + line + "; until curl -sf https://shop.example.org; do sleep 0.1; done")
}

func TestReleaseLegoGetsAndRenewsCertificatesThroughEnvoy(t *testing.T) {
	harness.Parallel(t)
	h := newEdge(t)
	h.Sh("sed -i 's|^tls-dir:.*|tls-dir: /var/lib/rollcall-envoy/certificates|' /etc/rollcall/envoy.yaml")
	lines := docs.CommandsStarting(t, docs.HTTPSPage, "runuser")
	for i := range lines {
		lines[i] = strings.Replace(lines[i], " lego ", " lego --server "+directory+" ", 1)
	}
	wildcard := strings.NewReplacer("--http --http.port 127.0.0.1:8402", "--dns exec --dns.resolvers 127.0.0.1:8053 --dns.disable-cp", "shop.example.org", "'*.apps.example.org'")
	getsCertificates(h, lines[0], "EXEC_PATH=/usr/local/bin/set-txt "+wildcard.Replace(lines[0]), lines[1]+" --days 9999 --no-random-sleep")
}

// Root joins, and the user of the unit runs the server; then that one begins a fleet of its own.
func TestReleaseUnitsAndRootShareTheMachineDirectory(t *testing.T) {
	harness.Parallel(t)
	h := systemd.NewHost(t, true)
	for _, name := range []string{"rollcall-renew.service", "rollcall-renew.timer"} {
		h.WriteFile("/etc/systemd/system/"+name, 0o644, harness.ReadFile(t, "packaging/systemd/"+name))
	}
	h.WriteFile("/etc/rollcall/eds.yaml", 0o644, []byte("ip: 10.0.0.6\ndata-dir: /var/lib/rollcall\n"))
	h.WriteFile("/etc/rollcall/agent.yaml", 0o644, harness.ReadFile(t, "packaging/config/agent.yaml"))
	h.WriteFile("/root/postinstall.sh", 0o755, harness.ReadFile(t, "packaging/scripts/postinstall.sh"))
	h.Sh(`ip link set lo up; for i in 5 6; do ip address add 10.0.0.$i/32 dev lo; done; /root/postinstall.sh
systemd-run --quiet --unit first rollcall eds --ip 10.0.0.5 --joined /root/first --data-dir /root/data; until [ -e /root/first/machine.yaml ]; do sleep 0.1; done
$(rollcall invite --joined /root/first --role eds --from 10.0.0.6 --yes) --address 10.0.0.6
systemctl is-active rollcall-renew.timer; systemctl start rollcall-eds rollcall-renew.service`)
	h.Sh(`systemctl stop first rollcall-eds; rollcall leave; rm -r /var/lib/rollcall
systemctl start rollcall-eds; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done; rollcall invite`)
	h.Sh("systemctl start rollcall-agent; until rollcall members | grep -w agent; do sleep 0.1; done")
	h.Sh("cd /etc/rollcall/machine; chown root machine.yaml; until [ $(stat -c %U machine.yaml) = rollcall ]; do sleep 0.2; done") // as if root had renewed
}
