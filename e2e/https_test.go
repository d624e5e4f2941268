package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	httpsPage           = "docs/https.md"
	ownCertificatesPage = "docs/own-certificates.md"
)

// callersOfHTTPS are clients of a fleet over HTTPS, with an authority for tests that issues certificates as certbot does.
type callersOfHTTPS struct {
	*harness
	authority *certs.CA
	trusted   *x509.CertPool
	dir       string // of certbot
	renewals  int
	connected atomic.Int32 // connections to Envoy
}

func (h *harness) https() *callersOfHTTPS {
	h.t.Helper()
	ca := mustFunc(certs.NewCA("authority for tests", 0))(h.t)
	c := &callersOfHTTPS{harness: h, authority: ca, trusted: x509.NewCertPool(), dir: h.t.TempDir()}
	c.trusted.AddCert(ca.Certificate())
	return c
}

func (c *callersOfHTTPS) live() string { return filepath.Join(c.dir, "live") }

// issue writes a certificate as certbot does: new files, and links that are replaced one after the other.
func (c *callersOfHTTPS) issue(hosts ...string) {
	c.t.Helper()
	chain, key, err := c.authority.Issue(certs.Leaf{Hosts: hosts})
	must(c.t, 0, err)
	c.renewals++
	name := strings.TrimPrefix(hosts[0], "*.")
	for _, folder := range []string{"archive", "live"} {
		must(c.t, 0, os.MkdirAll(filepath.Join(c.dir, folder, name), 0o700))
	}
	for file, content := range map[string][]byte{"fullchain": chain, "privkey": key} {
		numbered := fmt.Sprintf("%s%d.pem", file, c.renewals)
		must(c.t, 0, os.WriteFile(filepath.Join(c.dir, "archive", name, numbered), content, 0o600))
		link := filepath.Join(c.live(), name, file+".pem")
		if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
			c.t.Fatal(err)
		}
		must(c.t, 0, os.Symlink(filepath.Join("..", "..", "archive", name, numbered), link))
	}
}

func (c *callersOfHTTPS) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	c.connected.Add(1)
	return new(net.Dialer).DialContext(ctx, "tcp", c.Addresses.Listener)
}

// asks returns a client for a host, which keeps its connections.
func (c *callersOfHTTPS) asks(host string) *localfleet.Client {
	client := localfleet.NewSecureClient(host, true, c.trusted, c.dial)
	c.t.Cleanup(client.Close)
	return client
}

// shown returns the certificate that Envoy shows for a name.
func (c *callersOfHTTPS) shown(ctx context.Context, name string) (*x509.Certificate, error) {
	conn, err := (&tls.Dialer{Config: &tls.Config{RootCAs: c.trusted, ServerName: name}}).DialContext(ctx, "tcp", c.Addresses.Listener)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// awaitCertificate waits until Envoy shows a certificate for these hosts that differs from another one.
func (c *callersOfHTTPS) awaitCertificate(name, host string, other *x509.Certificate) (is *x509.Certificate) {
	c.t.Helper()
	c.eventually("the certificate for "+name, func(ctx context.Context) (err error) {
		if is, err = c.shown(ctx, name); err == nil && (is.DNSNames[0] != host || (other != nil && is.Equal(other))) {
			err = fmt.Errorf("it is for %q", is.DNSNames)
		}
		return err
	})
	return is
}
