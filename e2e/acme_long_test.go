//go:build long

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// The machine has loopback alone: all names lead there.
const (
	pebble = `ip link set lo up; ip address add 10.0.0.5/32 dev lo; cd /root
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
func newEdge(t *testing.T) *host {
	t.Helper()
	h := newHost(t, true)
	for from, to := range map[string]string{
		envoyPath: "/usr/local/bin/envoy", "testdata/keeps.py": "/root/keeps.py", "../packaging/scripts/postinstall.sh": "/root/postinstall.sh",
	} {
		h.write(to, 0o755, mustFunc(os.ReadFile(from))(t))
	}
	h.write("/etc/systemd/system/rollcall-envoy.service", 0o644, mustFunc(os.ReadFile("../packaging/systemd/rollcall-envoy.service"))(t))
	h.write("/etc/rollcall/envoy.yaml", 0o644, mustFunc(os.ReadFile("../packaging/config/envoy.yaml"))(t))
	h.write("/etc/rollcall/eds.yaml", 0o644, []byte("ip: 10.0.0.5\ndata-dir: /var/lib/rollcall\n"))
	h.write("/usr/local/bin/set-txt", 0o755, []byte(setTXT))
	h.longer(pebble)
	h.sh("/root/postinstall.sh; systemctl start rollcall-eds; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done")
	for service, host := range map[string]string{"shop": "shop", "cart": "cart", "wiki": "wiki.apps"} {
		route := strings.NewReplacer("shop.", host+".", "shop", service).Replace(commandsStarting(t, httpsPage, "rollcall route set")[0])
		h.sh(fmt.Sprintf("systemd-run --quiet rollcall upstream -p 0 --service %s; until %s; do sleep 0.2; done", service, route))
	}
	h.sh(`sed -i -E 's/^#(listen|redirect|tls-dir)/\1/' /etc/rollcall/envoy.yaml`)
	return h
}

// getsCertificates runs the lines for three hosts, and one that renews the first, while a caller keeps its connection.
func (h *host) getsCertificates(first, wildcard, renew string) {
	h.t.Helper()
	h.sh(commandsStarting(h.t, ownCertificatesPage, "systemctl")[0] + "; until curl -s shop.example.org; do sleep 0.1; done")
	h.longer(first)
	h.longer(strings.ReplaceAll(first, "shop.", "cart."))
	h.sh("until rollcall status | grep 'wiki.apps.example.org: the host has a route but no certificate'; do sleep 0.2; done")
	h.longer(wildcard)
	for _, name := range []string{"shop", "cart", "wiki.apps"} {
		id := h.sh(fmt.Sprintf("until curl -sfL http://%s.example.org/; do sleep 0.1; done", name))
		h.longer(fmt.Sprintf("DBUS_SYSTEM_BUS_ADDRESS=disabled: chromium --headless --no-sandbox --dump-dom https://%s.example.org/ >/root/page", name))
		page := h.sh("cat /root/page")
		if len(id) != 36 || !strings.Contains(page, id) {
			h.t.Errorf("%s: curl gets %q, and Chromium %.300s", name, id, page)
		}
	}
	const serial = "curl -s -o /dev/null -w '%{certs}' https://shop.example.org | grep -m 1 Serial"
	h.sh(serial + " >/root/before; systemd-run --quiet -E SSL_CERT_FILE=/root/root.pem -p StandardOutput=file:/root/kept python3 /root/keeps.py shop.example.org /root/enough")
	h.sh("until grep connected /root/kept; do sleep 0.1; done")
	h.longer(renew)
	h.sh("while " + serial + " | cmp -s /root/before; do sleep 0.1; done; " + serial)
	h.t.Log(h.sh("touch /root/enough; while pgrep -f '^[^ ]*python3 /root/keeps' >/dev/null; do sleep 0.1; done; cat /root/kept; grep -q asked /root/kept"))
	h.sh("until rollcall status; do sleep 0.2; done; rollcall security check --pid " + h.property("rollcall-envoy", "MainPID"))
	if n := h.property("rollcall-envoy", "NRestarts"); n != "0" {
		h.t.Errorf("Envoy was restarted %s times", n)
	}
}

func TestLongCertbotGetsAndRenewsCertificatesThroughEnvoy(t *testing.T) {
	t.Parallel()
	h := newEdge(t)
	h.write("/etc/letsencrypt/cli.ini", 0o644, []byte("server = "+directory+"\nemail = you@example.org\nagree-tos = true\nnon-interactive = true\n"))
	lines := commandsStarting(t, ownCertificatesPage, "certbot")
	wildcard := strings.NewReplacer("--standalone", "--manual --preferred-challenges dns --manual-auth-hook set-txt", "shop.example.org", "'*.apps.example.org'")
	h.getsCertificates(lines[0], wildcard.Replace(lines[0]), lines[1]+" --force-renewal --no-random-sleep-on-renew")

	line := commandsStarting(t, ownCertificatesPage, "rollcall envoy run --dynamic --listen")[0]
	h.sh("systemctl stop rollcall-envoy")
	if said := h.sh("! runuser -u rollcall-envoy -G rollcall -g rollcall-envoy -- env PATH=/usr/local/bin:$PATH " + line + " 2>&1"); !strings.Contains(said, "needs permission to use ports below 1024") {
		t.Errorf("without the unit it says %s", said)
	}
	h.sh("systemd-run --quiet " + line + "; until curl -sf https://shop.example.org; do sleep 0.1; done")
}

func TestLongLegoGetsAndRenewsCertificatesThroughEnvoy(t *testing.T) {
	t.Parallel()
	h := newEdge(t)
	h.sh("sed -i 's|^tls-dir:.*|tls-dir: /var/lib/rollcall-envoy/certificates|' /etc/rollcall/envoy.yaml")
	lines := commandsStarting(t, ownCertificatesPage, "runuser")
	for i := range lines {
		lines[i] = strings.Replace(lines[i], " lego ", " lego --server "+directory+" ", 1)
	}
	wildcard := strings.NewReplacer("--http --http.port 127.0.0.1:8402", "--dns exec --dns.resolvers 127.0.0.1:8053 --dns.disable-cp", "shop.example.org", "'*.apps.example.org'")
	h.getsCertificates(lines[0], "EXEC_PATH=/usr/local/bin/set-txt "+wildcard.Replace(lines[0]), lines[1]+" --days 9999 --no-random-sleep")
}

// Root joins, and the user of the unit runs the server; then that one begins a fleet of its own.
func TestLongUnitsAndRootShareWhatTheMachineHas(t *testing.T) {
	t.Parallel()
	h := newHost(t, true)
	for _, name := range []string{"rollcall-renew.service", "rollcall-renew.timer"} {
		h.write("/etc/systemd/system/"+name, 0o644, mustFunc(os.ReadFile("../packaging/systemd/"+name))(t))
	}
	h.write("/etc/rollcall/eds.yaml", 0o644, []byte("ip: 10.0.0.6\ndata-dir: /var/lib/rollcall\n"))
	h.write("/etc/rollcall/agent.yaml", 0o644, mustFunc(os.ReadFile("../packaging/config/agent.yaml"))(t))
	h.write("/root/postinstall.sh", 0o755, mustFunc(os.ReadFile("../packaging/scripts/postinstall.sh"))(t))
	h.sh(`ip link set lo up; for i in 5 6; do ip address add 10.0.0.$i/32 dev lo; done; /root/postinstall.sh
systemd-run --quiet --unit first rollcall eds --ip 10.0.0.5 --joined /root/first --data-dir /root/data; until [ -e /root/first/machine.yaml ]; do sleep 0.1; done
$(rollcall invite --joined /root/first --role eds --from 10.0.0.6 --yes) --address 10.0.0.6
systemctl is-active rollcall-renew.timer; systemctl start rollcall-eds rollcall-renew.service`)
	h.sh(`systemctl stop first rollcall-eds; rollcall leave; rm -r /var/lib/rollcall
systemctl start rollcall-eds; until [ -e /etc/rollcall/machine/machine.yaml ]; do sleep 0.1; done; rollcall invite`)
	h.sh("systemctl start rollcall-agent; until rollcall members | grep -w agent; do sleep 0.1; done")
	h.sh("cd /etc/rollcall/machine; chown root machine.yaml; until [ $(stat -c %U machine.yaml) = rollcall ]; do sleep 0.2; done") // as if root had renewed
}
