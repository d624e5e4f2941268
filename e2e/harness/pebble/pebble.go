// Package pebble gives a test a private network with DNS and Pebble, an ACME certificate authority for tests.
package pebble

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

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// The hosts of a Fleet. Their network has no route to anywhere else.
const (
	CAHost                    = "10.0.0.2" // Runs Pebble, DNS and the application.
	FirstServer, SecondServer = "10.0.0.5", "10.0.0.6"
	FirstEdge, SecondEdge     = "10.0.0.7", "10.0.0.8"
	SpareHost                 = "10.0.0.9"

	ShopHost = "shop.example.org"
	ListShop = lan.CurlAsMachine + `-f -H 'Content-Type: application/json' -d '{"hosts": [{"ip_address": "` + CAHost +
		`", "port": 9000}]}' https://` + FirstServer + ":8080/edsservice/shop"
)

// Fleet is a fleet with automatic HTTPS, whose CA is Pebble.
type Fleet struct {
	*lan.Machines
	Dir   string
	CA    *localfleet.Process
	Roots *x509.CertPool // The roots of the certificates that Pebble issues.
}

// New starts Pebble, DNS and the application. DNS lists the given hosts for every name, in random order, except
// that names which start with "wrong." lead to SpareHost.
func New(t *testing.T, listed ...string) *Fleet {
	t.Helper()
	f := newNetwork(t)
	f.start(func(name string) (addrs []string) {
		if strings.HasPrefix(name, "wrong.") {
			return []string{f.Addr(SpareHost)}
		}
		for _, host := range listed {
			addrs = append(addrs, f.Addr(host))
		}
		return addrs
	})
	return f
}

// Lookup returns the IPv4 addresses of a name such as shop.example.org, or none if the name does not exist. It must be
// safe for concurrent use.
type Lookup func(name string) []string

// NewWithDNS is like [New], but DNS answers each query with what lookup returns at that time.
func NewWithDNS(t *testing.T, lookup Lookup) *Fleet {
	t.Helper()
	f := newNetwork(t)
	f.start(lookup)
	return f
}

func newNetwork(t *testing.T) *Fleet {
	t.Helper()
	prereq.Program(t, "pebble", "pebble")
	return &Fleet{
		Machines: lan.New(t, CAHost, FirstServer, SecondServer, FirstEdge, SecondEdge, SpareHost),
		Dir:      t.TempDir(),
		Roots:    x509.NewCertPool(),
	}
}

func (f *Fleet) start(lookup Lookup) {
	f.serveDNS(lookup)
	f.serveApplication()
	f.startPebble()
}

// DirectoryURL returns the URL of Pebble's ACME directory.
func (f *Fleet) DirectoryURL() string { return "https://" + f.Addr(CAHost) + ":14000/dir" }

// DialEnvoy returns a function with which an outside caller connects to port 443 of an Envoy.
func (f *Fleet) DialEnvoy(edge string) localfleet.Dial {
	return func(ctx context.Context, network, _ string) (net.Conn, error) {
		return f.Dialer(CAHost)(ctx, network, f.Addr(edge)+":443")
	}
}

// WriteFile creates a file in the fleet's directory, and returns its path.
func (f *Fleet) WriteFile(name string, content []byte) string {
	path := filepath.Join(f.Dir, name)
	must.NoError(f.T, os.WriteFile(path, content, 0o600))
	return path
}

// Listen opens a port, such as ":80", on one of the hosts until the test ends.
func (f *Fleet) Listen(host, port string) (lis net.Listener) {
	must.NoError(f.T, f.Network.Within(f.Index[host], func() (err error) {
		lis, err = net.Listen("tcp", f.Addr(host)+port)
		return err
	}))
	f.T.Cleanup(func() { _ = lis.Close() })
	return lis
}

func (f *Fleet) serveDNS(lookup Lookup) {
	answer := dns.HandlerFunc(func(w dns.ResponseWriter, query *dns.Msg) {
		reply, question := new(dns.Msg).SetReply(query), query.Question[0]
		reply.Authoritative = true
		addrs := slices.Clone(lookup(strings.TrimSuffix(question.Name, ".")))
		if len(addrs) == 0 {
			reply.Rcode = dns.RcodeNameError
		}
		rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
		for _, addr := range addrs {
			if question.Qtype == dns.TypeA {
				header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
				reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(addr)})
			}
		}
		_ = w.WriteMsg(reply)
	})
	var udp net.PacketConn
	must.NoError(f.T, f.Network.Within(f.Index[CAHost], func() (err error) {
		udp, err = net.ListenPacket("udp", f.Addr(CAHost)+":53")
		return err
	}))
	f.T.Cleanup(func() { _ = udp.Close() })
	for _, server := range []*dns.Server{{PacketConn: udp, Handler: answer}, {Listener: f.Listen(CAHost, ":53"), Handler: answer}} {
		go func() { _ = server.ActivateAndServe() }()
	}
}

// serveApplication answers like an upstream, echoes X-Forwarded-For, and echoes the lines on a WebSocket.
func (f *Fleet) serveApplication() {
	id := uuid.NewString()
	server := &http.Server{ReadHeaderTimeout: harness.Timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
	lis := f.Listen(CAHost, ":9000")
	go func() { _ = server.Serve(lis) }()
	f.T.Cleanup(func() { _ = server.Close() })
}

func (f *Fleet) startPebble() {
	ca := must.Get(certs.NewCA("Pebble's server", 0))(f.T)
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{f.Addr(CAHost)}})
	must.NoError(f.T, err)
	f.WriteFile("acme-ca.pem", ca.PEM)
	config := f.WriteFile("pebble.json", fmt.Appendf(nil, `{"pebble": {"listenAddress": ":14000", "managementListenAddress": ":15000",
		"httpPort": 80, "tlsPort": 443, "certificate": %q, "privateKey": %q}}`,
		f.WriteFile("pebble.pem", chain), f.WriteFile("pebble-key.pem", key)))
	// By default Pebble delays validations, reuses authorizations and rejects valid nonces, all at random. certbot gives up
	// if two nonces in a row are rejected.
	const noRandomness = "PEBBLE_VA_NOSLEEP=1 PEBBLE_AUTHZREUSE=0 PEBBLE_WFE_NONCEREJECT=0"
	f.CA = f.StartOn(CAHost, noRandomness+" pebble -config "+config+" -dnsserver "+CAHost+":53")
	harness.AwaitLog(f.T, f.CA, "ACME directory available")
	f.Eventually(func(ctx context.Context) error {
		root, err := f.TryScript(ctx, CAHost,
			"curl -sSf --noproxy '*' --cacert "+f.Dir+"/acme-ca.pem https://"+CAHost+":15000/roots/0")
		f.Roots.AppendCertsFromPEM([]byte(root))
		return err
	})
}
