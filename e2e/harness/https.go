package harness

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

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// HTTPS issues certificates for a fleet's sites as certbot does, and has callers that trust them.
type HTTPS struct {
	*Fleet
	Authority  *certs.CA
	Trusted    *x509.CertPool
	CertbotDir string
	renewals   int
	Connected  atomic.Int32 // The number of connections that Dial has opened.
}

// NewHTTPS creates a CA and an empty certificate directory for the fleet.
func (h *Fleet) NewHTTPS() *HTTPS {
	h.T.Helper()
	ca := must.Get(certs.NewCA("authority for tests", 0))(h.T)
	c := &HTTPS{Fleet: h, Authority: ca, Trusted: x509.NewCertPool(), CertbotDir: h.T.TempDir()}
	c.Trusted.AddCert(ca.Certificate())
	return c
}

// LiveDir returns the directory for Envoy's --tls-dir.
func (c *HTTPS) LiveDir() string { return filepath.Join(c.CertbotDir, "live") }

// Issue writes a certificate as certbot does: new files, and links that are replaced one after the other.
func (c *HTTPS) Issue(hosts ...string) {
	c.T.Helper()
	chain, key, err := c.Authority.Issue(certs.Leaf{Hosts: hosts})
	must.NoError(c.T, err)
	c.renewals++
	name := strings.TrimPrefix(hosts[0], "*.")
	for _, folder := range []string{"archive", "live"} {
		must.NoError(c.T, os.MkdirAll(filepath.Join(c.CertbotDir, folder, name), 0o700))
	}
	for file, content := range map[string][]byte{"fullchain": chain, "privkey": key} {
		numbered := fmt.Sprintf("%s%d.pem", file, c.renewals)
		must.NoError(c.T, os.WriteFile(filepath.Join(c.CertbotDir, "archive", name, numbered), content, 0o600))
		link := filepath.Join(c.LiveDir(), name, file+".pem")
		if err := os.Remove(link); err != nil && !os.IsNotExist(err) {
			c.T.Fatal(err)
		}
		must.NoError(c.T, os.Symlink(filepath.Join("..", "..", "archive", name, numbered), link))
	}
}

// Dial connects to Envoy, whatever the address, and counts the connection.
func (c *HTTPS) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	c.Connected.Add(1)
	return new(net.Dialer).DialContext(ctx, "tcp", c.Addresses.Listener)
}

// Caller returns a client for a host, which keeps its connections.
func (c *HTTPS) Caller(host string) *testfleet.Client {
	client := testfleet.NewSecureClient(host, true, c.Trusted, c.Dial)
	c.T.Cleanup(client.Close)
	return client
}

// Certificate returns the certificate that Envoy presents for a name.
func (c *HTTPS) Certificate(ctx context.Context, name string) (*x509.Certificate, error) {
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: c.Trusted, ServerName: name}}
	conn, err := dialer.DialContext(ctx, "tcp", c.Addresses.Listener)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0], nil
}

// AwaitCertificate waits until Envoy presents, for name, a certificate whose first host is host and that differs from
// other.
func (c *HTTPS) AwaitCertificate(name, host string, other *x509.Certificate) (is *x509.Certificate) {
	c.T.Helper()
	c.Eventually("the certificate for "+name, func(ctx context.Context) (err error) {
		if is, err = c.Certificate(ctx, name); err == nil && (is.DNSNames[0] != host || (other != nil && is.Equal(other))) {
			err = fmt.Errorf("it is for %q", is.DNSNames)
		}
		return err
	})
	return is
}
