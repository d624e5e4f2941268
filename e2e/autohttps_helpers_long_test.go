//go:build long

package e2e

import (
	"context"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The hosts of an acmeFleet. Their network has no route to anywhere else.
const (
	acmeHost             = "10.0.0.2" // Runs Pebble, DNS and the application.
	acmeFirst, acmeOther = "10.0.0.5", "10.0.0.6"
	acmeEdge, acmeEdge2  = "10.0.0.7", "10.0.0.8"
	acmeSpare            = "10.0.0.9"

	shopHost = "shop.example.org"
	listShop = curlAsMachine + `-f -H 'Content-Type: application/json' -d '{"hosts": [{"ip_address": "` + acmeHost +
		`", "port": 9000}]}' https://` + acmeFirst + ":8080/edsservice/shop"
)

// acmeFleet is a fleet with automatic HTTPS, whose CA is Pebble.
type acmeFleet struct {
	joinHosts
	dir    string
	pebble *localfleet.Process
	roots  *x509.CertPool // The roots of the certificates that Pebble issues.
}

// newACMEFleet starts Pebble, DNS and the application. DNS lists the given hosts for every name, in random order, except
// that names which start with "wrong." lead to acmeSpare.
func newACMEFleet(t *testing.T, listed ...string) *acmeFleet {
	t.Helper()
	prereq.Program(t, "pebble", "pebble")
	f := &acmeFleet{
		joinHosts: joinHosts{newReadmeHosts(t, acmeHost, acmeFirst, acmeOther, acmeEdge, acmeEdge2, acmeSpare)},
		dir:       t.TempDir(),
		roots:     x509.NewCertPool(),
	}
	f.serveDNS(listed)
	f.serveApplication()
	f.startPebble()
	return f
}

func (f *acmeFleet) file(name string, content []byte) string {
	path := filepath.Join(f.dir, name)
	must(f.t, 0, os.WriteFile(path, content, 0o600))
	return path
}

func (f *acmeFleet) listen(port string) (lis net.Listener) {
	must(f.t, 0, f.network.Within(f.index[acmeHost], func() (err error) {
		lis, err = net.Listen("tcp", f.addr(acmeHost)+port)
		return err
	}))
	f.t.Cleanup(func() { _ = lis.Close() })
	return lis
}

func (f *acmeFleet) serveDNS(listed []string) {
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply, question := new(dns.Msg).SetReply(query), query.Question[0]
		reply.Authoritative = true
		hosts := slices.Clone(listed)
		if strings.HasPrefix(question.Name, "wrong.") {
			hosts = []string{acmeSpare}
		}
		rand.Shuffle(len(hosts), func(i, j int) { hosts[i], hosts[j] = hosts[j], hosts[i] })
		for _, host := range hosts {
			if question.Qtype == dns.TypeA {
				header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
				reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(f.addr(host))})
			}
		}
		_ = w.WriteMsg(reply)
	})
	var udp net.PacketConn
	must(f.t, 0, f.network.Within(f.index[acmeHost], func() (err error) {
		udp, err = net.ListenPacket("udp", f.addr(acmeHost)+":53")
		return err
	}))
	f.t.Cleanup(func() { _ = udp.Close() })
	for _, server := range []*dns.Server{{PacketConn: udp, Handler: answer}, {Listener: f.listen(":53"), Handler: answer}} {
		go func() { _ = server.ActivateAndServe() }()
	}
}

// serveApplication answers like an upstream, echoes X-Forwarded-For, and echoes the lines on a WebSocket.
func (f *acmeFleet) serveApplication() {
	id := uuid.NewString()
	server := &http.Server{ReadHeaderTimeout: waitTimeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			w.Header().Set("Seen-Forwarded-For", r.Header.Get("X-Forwarded-For"))
			fmt.Fprint(w, id)
			return
		}
		conn, buffered, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(conn, buffered)
	})}
	lis := f.listen(":9000")
	go func() { _ = server.Serve(lis) }()
	f.t.Cleanup(func() { _ = server.Close() })
}

func (f *acmeFleet) startPebble() {
	ca := mustFunc(certs.NewCA("Pebble's server", 0))(f.t)
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{f.addr(acmeHost)}})
	must(f.t, 0, err)
	f.file("acme-ca.pem", ca.PEM)
	config := f.file("pebble.json", fmt.Appendf(nil, `{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
		"httpPort": 80, "tlsPort": 443, "certificate": %q, "privateKey": %q}}`, f.file("pebble.pem", chain), f.file("pebble-key.pem", key)))
	f.pebble = f.startOn(acmeHost, "PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 pebble -config "+config+" -dnsserver "+acmeHost+":53")
	awaitLog(f.t, f.pebble, "ACME directory available")
	f.eventually(func(ctx context.Context) error {
		root, err := f.tryScript(ctx, acmeHost, "curl -sSf --noproxy '*' --cacert "+f.dir+"/acme-ca.pem https://"+acmeHost+":15000/roots/0")
		f.roots.AppendCertsFromPEM([]byte(root))
		return err
	})
}

func (f *acmeFleet) directory() string { return "https://" + f.addr(acmeHost) + ":14000/dir" }

// dialEnvoy returns a function with which an outside caller connects to port 443 of an Envoy.
func (f *acmeFleet) dialEnvoy(edge string) localfleet.Dial {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return f.network.Dialer(f.index[acmeHost])(ctx, network, f.addr(edge)+":443")
	}
}
