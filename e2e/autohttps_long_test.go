//go:build long

package e2e

import (
	"bufio"
	"context"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

func TestLongAutomaticHTTPSWorksWithTwoEnvoys(t *testing.T) {
	t.Parallel()
	edges := []string{acmeEdge, acmeEdge2}
	f := newACMEFleet(t, edges...)
	f.startServers(true)
	for i, edge := range edges {
		awaitLog(t, f.addEnvoy(edge, fmt.Sprint("edge-", i), ""), "once a host has a certificate")
	}
	started := time.Now()
	f.script(acmeFirst, f.manual("rollcall route set"))
	current := f.awaitCertificate(shopHost, nil, edges...)
	t.Logf("the first route had HTTPS on both Envoys after %s", time.Since(started))

	var connections atomic.Int32
	caller := localfleet.NewSecureClient(shopHost, true, f.roots, func(ctx context.Context, network, addr string) (net.Conn, error) {
		connections.Add(1)
		return f.dialEnvoy(acmeEdge)(ctx, network, addr)
	})
	t.Cleanup(caller.Close)
	f.eventually(func(ctx context.Context) error { return caller.Get(ctx).Failure() })
	socket := mustFunc(f.handshake(t.Context(), acmeEdge2, shopHost))(t)
	defer socket.Close()
	echoes := bufio.NewReader(socket)
	fmt.Fprintf(socket, "GET / HTTP/1.1\r\nHost: %s\r\nX-Forwarded-For: 192.0.2.66\r\n\r\n", shopHost)
	resp := mustFunc(http.ReadResponse(echoes, nil))(t)
	if got := resp.Header.Get("Seen-Forwarded-For"); got != f.addr(acmeHost) {
		t.Errorf("the application gets X-Forwarded-For: %s, want only the caller's address", got)
	}
	must(t, 0, resp.Body.Close())
	fmt.Fprintf(socket, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", shopHost)
	if resp := mustFunc(http.ReadResponse(echoes, nil))(t); resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("the WebSocket gets %s", resp.Status)
	}
	connected := connections.Load()
	load := localfleet.StartLoad(testContext(t, 10*waitTimeout), caller, 200)

	f.script(acmeFirst, "for i in $(seq 19); do rollcall route set h$i.example.org shop; done")
	for i := range 19 {
		f.awaitCertificate(fmt.Sprintf("h%d.example.org", i+1), nil, edges...)
	}
	f.expectIssued(20)
	f.script(acmeFirst, "rollcall route set wrong.example.org shop")
	for i := range 10 {
		server := []string{acmeFirst, acmeOther}[i%2]
		// A server that has not yet copied the last certificate would take that one for the result of the command.
		f.awaitOutput(server, "rollcall routes -o json", current.SerialNumber.Text(16))
		f.script(server, f.manual("rollcall certs renew"))
		current = f.awaitCertificate(shopHost, current, edges...)
	}
	f.expectIssued(30)
	line(t, socket, echoes, "after ten renewals")
	answers := load.Stop()
	if failed := answers.Failed(); len(failed) > 0 {
		t.Errorf("%d of %d requests failed, the first with: %v", len(failed), len(answers), failed[0].Failure())
	}
	t.Logf("%d requests were sent", len(answers))
	if n := connections.Load() - connected; n > 0 {
		t.Errorf("the caller had to open %d new connections", n)
	}

	cause := "DNS lists " + acmeSpare + ", where port 80 does not answer"
	f.awaitOutput(acmeOther, "rollcall status || true", cause)
	f.expectOutput(acmeOther, "rollcall certs renew wrong.example.org", "the CA says: ", "exit code 1")
	t.Log(f.expectOutput(acmeOther, f.manual("rollcall certs list")+" | grep -v ^h; rollcall status", shopHost, "2/2", "no certificate"))
	f.requireOutput(acmeFirst, curlAsMachine+"https://"+acmeFirst+":8080/metrics",
		`rollcall_site_certificate_remaining_ratio{host="wrong.example.org"} 0`+"\n",
		`rollcall_site_certificate_remaining_ratio{host="shop.example.org"} 0.99`)
	f.requireOutput(acmeFirst, "rollcall routes -o json", current.SerialNumber.Text(16))
	f.requireOutput(acmeEdge, "curl -sS --noproxy '*' -g -D - -H 'Host: "+shopHost+"' http://[::1]/a", "location: https://"+shopHost+"/a")
}

func TestLongOnlyPermittedMachinesGetTheSitesKeys(t *testing.T) {
	t.Parallel()
	f := newACMEFleet(t, acmeEdge)
	token := f.script(acmeFirst, "rollcall keygen token --name ops --role operator 2>"+f.file("tokens", nil))
	first := f.startFirstServer(acmeFirst, f.serverLine(f.manual("rollcall eds")+" --log-level debug --http-tokens "+f.dir+"/tokens"))
	f.admit("rollcall", acmeOther, acmeFirst, "desk", "--role operator")
	f.admit("rollcall", acmeEdge2, acmeFirst, "plain", "--role envoy")
	f.expectOutput(acmeSpare, "rollcall envoy run --https", "has joined the fleet", "exit code 2")
	f.expectOutput(acmeEdge2, "rollcall envoy run --https --service shop", "instead of --service", "exit code 2")
	f.expectOutput(acmeEdge2, "rollcall envoy bootstrap --https", "use rollcall envoy run", "exit code 2")
	f.expectOutput(acmeOther, "rollcall invite --role envoy --https", "on an EDS server's machine", "exit code 1")
	edge := f.addEnvoy(acmeEdge, "edge", "--log-level info")
	late := f.startEnvoy(acmeEdge2, "")
	f.script(acmeFirst, listShop+"; "+f.manual("rollcall route set"))
	before := f.awaitCertificate(shopHost, nil, acmeEdge)

	for _, host := range []string{acmeOther, acmeEdge2} {
		if _, err := f.fetchKeys(host, acmeFirst); err == nil || !strings.Contains(err.Error(), "may not receive") {
			t.Errorf("%s asks for the keys, and gets %v", host, err)
		}
	}
	const post, refusal = "-X POST -H 'Content-Type: application/json' -d '{}' ", "never for a token or through a proxy"
	api := "https://" + acmeFirst + ":8080"
	withToken := `curl -sS --noproxy '*' --cacert "$ROLLCALL_JOINED/ca.pem" -H 'Authorization: Bearer ` + token + "' "
	f.expectOutput(acmeOther, withToken+post+api+sitekeys.Path, refusal)
	f.expectOutput(acmeOther, withToken+`-H 'Content-Type: application/json' -d '{"https": true}' `+api+"/invitations", "private keys", "403")
	// The console of an EDS server's machine uses a certificate that does get the keys.
	console := f.startOn(acmeFirst, "rollcall console --no-browser --listen 127.0.0.1:9100")
	awaitLog(t, console, "login=")
	_, secret, _ := strings.Cut(strings.TrimSpace(console.Log()), "login=")
	f.expectOutput(acmeFirst, "curl -sS --noproxy '*' -b rollcall-console-9100="+secret+" "+post+"http://127.0.0.1:9100"+sitekeys.Path, refusal)

	key := mustFunc(f.fetchKeys(acmeFirst, acmeFirst))(t).Certificates[0].Key
	visible := f.script(acmeEdge, "curl -sS --noproxy '*' 127.0.0.1:9901/config_dump") + first.Log() + edge.Log() +
		f.script(acmeFirst, "rollcall export; rollcall audit; rollcall certs list -o json; rollcall routes -o json")
	for _, form := range []string{strings.Split(key, "\n")[2], base64.StdEncoding.EncodeToString([]byte(key))[120:180]} {
		if strings.Contains(visible, form) {
			t.Error("the key appears in a log, a listing or Envoy's configuration dump")
		}
	}
	f.requireOutput(acmeEdge, `stat -c %a "$XDG_STATE_HOME"/rollcall-envoy/https "$XDG_STATE_HOME"/rollcall-envoy/https/*`, "700\n600")

	f.awaitOutput(acmeFirst, "rollcall status || true", "plain may not receive the sites' keys")
	ordinary := f.script(acmeFirst, "rollcall invite --role envoy")
	f.expectOutput(acmeEdge2, ordinary, "Nothing needed to be changed", "exit code 0")
	f.script(acmeSpare, ordinary+" --name spare") // The attempt has not used up the invitation.
	permission := f.script(acmeFirst, "rollcall invite --https")
	f.expectOutput(acmeEdge2, permission, "may receive the sites' private keys", "exit code 0")
	f.expectOutput(acmeEdge2, permission, "Nothing needed to be changed", "exit code 0")
	f.expectOutput(acmeSpare, permission, "the invitation was used", "exit code 1")
	f.awaitCertificate(shopHost, nil, acmeEdge, acmeEdge2)
	f.requireOutput(acmeFirst, "rollcall machines | grep ^plain", "envoy+https")

	f.script(acmeFirst, "rollcall machines revoke spare")
	if out := f.script(acmeFirst, "rollcall status || true"); strings.Contains(out, "may have the key") {
		t.Errorf("revoking a machine that had no keys leads to:\n%s", out)
	}
	f.expectOutput(acmeFirst, "rollcall machines revoke plain", "had the sites' private keys")
	f.awaitOutput(acmeFirst, "rollcall status || true", "a revoked machine may have the key of "+shopHost)
	after := f.awaitCertificate(shopHost, before, acmeEdge)
	if string(after.RawSubjectPublicKeyInfo) == string(before.RawSubjectPublicKeyInfo) {
		t.Error("the replacement has the same key")
	}
	if _, err := f.fetchKeys(acmeEdge2, acmeFirst); err == nil {
		t.Error("the revoked machine gets the keys")
	}
	if !f.awaitCertificate(shopHost, nil, acmeEdge2).Equal(before) {
		t.Errorf("the revoked machine has the new certificate:\n%s", late.Tail(10))
	}
	f.expectIssued(2)
}

func TestLongCertificatesSurviveOutagesAndARestore(t *testing.T) {
	t.Parallel()
	f := newACMEFleet(t, acmeEdge)
	server := f.startServers(false)[0]
	edge := f.addEnvoy(acmeEdge, "edge", "")
	f.script(acmeFirst, f.manual("rollcall route set"))
	older := f.awaitCertificate(shopHost, nil, acmeEdge)
	f.admit("rollcall", acmeEdge2, acmeFirst, "late", "--role envoy --https")
	archive := filepath.Join(f.dir, "fleet.tar.gz")
	f.script(acmeFirst, "rollcall backup "+archive)
	f.script(acmeFirst, f.manual("rollcall certs renew"))
	newer := f.awaitCertificate(shopHost, older, acmeEdge)

	f.stopServer(server)
	must(t, 0, edge.Stop(testContext(t, waitTimeout)))
	f.startEnvoy(acmeEdge, "")
	if !f.awaitCertificate(shopHost, nil, acmeEdge).Equal(newer) {
		t.Error("without an EDS server, the restarted Envoy presents another certificate")
	}

	f.script(acmeFirst, "rollcall restore "+archive)
	f.startOn(acmeFirst, f.serverLine(f.manual("rollcall eds")))
	f.awaitOutput(acmeFirst, "rollcall certs list", "1/1")
	f.script(acmeFirst, "rollcall route set cart.example.org shop")
	f.awaitCertificate("cart.example.org", nil, acmeEdge)
	f.expectIssued(3)
	if !f.awaitCertificate(shopHost, nil, acmeEdge).Equal(newer) {
		t.Error("after the restore, Envoy has gone back to the older certificate")
	}

	f.pebble.Kill()
	f.script(acmeEdge2, "echo 1 >/proc/sys/net/ipv6/conf/all/disable_ipv6") // This applies only to the host's namespace.
	started := time.Now()
	late := f.startEnvoy(acmeEdge2, "")
	f.awaitCertificate(shopHost, nil, acmeEdge2)
	t.Logf("without the CA, a new Envoy served after %s", time.Since(started))
	awaitLog(t, late, "https://0.0.0.0:443")
	f.expectOutput(acmeFirst, f.manual("rollcall certs renew"), "connection refused", "exit code 1")
}

func TestLongAutomaticHTTPSWorksAlongsideCertbotAndAnEarlierRelease(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "certbot", "certbot")
	earlier := mustFunc(latestRelease())(t)
	f := newACMEFleet(t, acmeEdge)
	server := f.startServers(false)[0]
	old := f.addServer(earlier, acmeOther, acmeFirst, "old", "")
	live := filepath.Join(f.dir, "certbot", "live")
	must(t, 0, os.MkdirAll(live, 0o700))
	f.addEnvoy(acmeEdge, "edge", "--tls-dir "+live)
	f.script(acmeFirst, f.manual("rollcall route set"))
	automatic := f.awaitCertificate(shopHost, nil, acmeEdge)

	// certbot gets its challenge even for a host that has an automatic certificate, and its certificate then has precedence.
	certbot := fmt.Sprintf("REQUESTS_CA_BUNDLE=%[1]s/acme-ca.pem NO_PROXY='*' no_proxy='*' certbot --server %[2]s -n --agree-tos "+
		"--register-unsafely-without-email --config-dir %[1]s/certbot --work-dir %[1]s/work --logs-dir %[1]s/logs ", f.dir, f.directory())
	runCertbot := func(args string) {
		mustFunc(f.tryScript(testContext(t, 4*waitTimeout), acmeEdge, certbot+args))(t)
	}
	runCertbot("certonly --standalone --http-01-port 8402 -d " + shopHost)
	own := f.awaitCertificate(shopHost, automatic, acmeEdge)
	runCertbot("renew --force-renewal --no-random-sleep-on-renew")
	own = f.awaitCertificate(shopHost, own, acmeEdge)
	if saved := mustFunc(certs.Read(filepath.Join(live, shopHost, "fullchain.pem")))(t); !own.Equal(saved[0]) {
		t.Error("Envoy does not present certbot's certificate")
	}
	f.awaitOutput(acmeFirst, "rollcall certs list", "never, it is not used")

	// An expired certificate in the directory gives way to an automatic one.
	chain, key, err := mustFunc(certs.NewCA("expired", 0))(t).Issue(certs.Leaf{Hosts: []string{"cart.example.org"}, Validity: -time.Second})
	must(t, 0, errors.Join(err, os.WriteFile(live+"/cart.crt", chain, 0o600), os.WriteFile(live+"/cart.key", key, 0o600)))
	f.eventually(func(ctx context.Context) error {
		_, err := f.handshake(ctx, acmeEdge, "cart.example.org")
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); !ok || invalid.Reason != x509.Expired {
			return fmt.Errorf("want an expired certificate: %w", err)
		}
		return nil
	})
	f.script(acmeOther, earlier+" route set cart.example.org shop")
	cart := f.awaitCertificate("cart.example.org", nil, acmeEdge)
	f.expectIssued(4)
	if strings.Contains(old.Log(), "access denied") {
		t.Errorf("the earlier release has logged:\n%s", old.Tail(10))
	}

	f.stopServer(server)
	downgraded := f.startOn(acmeFirst, earlier+" eds")
	f.awaitOutput(acmeFirst, earlier+" routes --server "+acmeFirst, "cart.example.org")
	f.stopServer(downgraded)
	f.startOn(acmeFirst, f.serverLine(f.manual("rollcall eds")))
	f.awaitOutput(acmeFirst, "rollcall certs list -o json", cart.SerialNumber.Text(16))
	f.eventually(func(context.Context) error { _, err := f.fetchKeys(acmeEdge, acmeFirst); return err })
}
