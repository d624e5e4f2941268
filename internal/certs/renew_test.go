package certs

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// renewal is a server whose certificate is renewed while a client connects all the time.
type renewal struct {
	*tlsFixture
	server, client *tls.Config
}

func newRenewal(p *tlsFixture) *renewal {
	r := &renewal{p, p.server(tls.RequireAndVerifyClientCert), p.client(p.ca, Leaf{Name: "envoy"})}
	go p.follower.Run(p.Context())
	return r
}

// shows connects again and again for a while, and checks which certificate the server shows at the end.
func (r *renewal) shows(want string, d time.Duration) {
	r.Helper()
	var got string
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(min(500*time.Millisecond, time.Until(end))) {
		c, err := connect(r.server, r.client)
		if err != nil {
			r.Fatal(err)
		}
		got = c.client.ConnectionState().PeerCertificates[0].Subject.CommonName
		c.close()
	}
	if got != want {
		r.Errorf("the server is %q, want %q", got, want)
	}
}

func (r *renewal) quiet() {
	r.Helper()
	synctest.Wait()
	if log := r.log.take(); strings.Contains(log, "ERROR") || strings.Contains(log, "WARN") || len(r.follower.Problems()) > 0 {
		r.Errorf("the log has %s, problems are %v", log, r.follower.Problems())
	}
}

func TestCertificateThatIsRenewedBeforeItsKeyCountsOnceBothFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTLSFixture(t)
		r := newRenewal(p)
		cert, key, err := p.ca.Issue(Leaf{Name: "second", Hosts: []string{"eds.test"}})
		if err != nil {
			t.Fatal(err)
		}
		p.write(p.files.Cert, cert)
		r.shows("first", 20*time.Second)
		p.write(p.files.Key, key)
		r.shows("second", time.Second)
		r.quiet()

		p.write(p.files.Key, p.ca.KeyPEM)
		r.shows("second", 40*time.Second)
		synctest.Wait()
		if got := p.log.take(); strings.Count(got, "ERROR") != 1 || len(p.follower.Problems()) != 1 {
			t.Errorf("a key that stays another one is reported as %s", got)
		}
	})
}

// Kubernetes swaps a link to a folder, others remove the link for a moment.
func TestFilesThatAreSwappedByALinkCountAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTLSFixture(t)
		dir := t.TempDir()
		link := filepath.Join(dir, "..data")
		place := func(name string) {
			t.Helper()
			if err := os.Mkdir(filepath.Join(dir, name), 0o700); err != nil {
				t.Fatal(err)
			}
			p.files = Files{filepath.Join(dir, name, "tls.crt"), filepath.Join(dir, name, "tls.key"), filepath.Join(dir, name, "ca.crt")}
			p.serverCert(name)
			p.write(p.files.PeerCA, p.ca.PEM)
			if err := os.Symlink(name, link+name); err != nil {
				t.Fatal(err)
			}
		}
		swap := func(name string) {
			t.Helper()
			if err := os.Rename(link+name, link); err != nil {
				t.Fatal(err)
			}
		}
		place("first")
		swap("first")
		p.files = Files{filepath.Join(link, "tls.crt"), filepath.Join(link, "tls.key"), filepath.Join(link, "ca.crt")}
		r := newRenewal(p)
		place("second")
		r.shows("first", time.Second)
		swap("second")
		r.shows("second", time.Second)
		place("third")
		if err := os.Remove(link); err != nil {
			t.Fatal(err)
		}
		r.shows("second", 700*time.Millisecond)
		swap("third")
		r.shows("third", time.Second)
		r.quiet()
	})
}
