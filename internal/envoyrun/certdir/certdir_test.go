package certdir

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// authority signs what the tests put into folders.
type authority struct {
	*certs.CA
	t *testing.T
}

func newAuthority(t *testing.T) authority {
	t.Helper()
	ca, err := certs.NewCA("test", 0)
	if err != nil {
		t.Fatal(err)
	}
	return authority{ca, t}
}

// issue writes a certificate with its key.
func (a authority) issue(cert, key string, life time.Duration, hosts ...string) {
	a.t.Helper()
	chain, private, err := a.Issue(certs.Leaf{Hosts: hosts, Validity: life})
	if err != nil {
		a.t.Fatal(err)
	}
	write(a.t, cert, chain)
	write(a.t, key, private)
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}

func link(t *testing.T, to, path string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	next := path + ".next"
	if err := os.Symlink(to, next); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(next, path); err != nil {
		t.Fatal(err)
	}
}

// watchedDir is a Dir whose log is captured.
type watchedDir struct {
	*Dir
	log bytes.Buffer
	now time.Time
}

func watchDir(dir string) *watchedDir {
	f := &watchedDir{now: time.Now()}
	f.Dir = New(dir, slog.New(slog.NewTextHandler(&f.log, nil)))
	f.Scan(f.now)
	return f
}

// after looks twice, some time later, and reports whether the certificates have changed.
func (f *watchedDir) after(d time.Duration) bool {
	f.now = f.now.Add(d)
	first := f.Scan(f.now)
	return f.Scan(f.now) || first
}

// has returns who has which names, as "FILE: NAME NAME".
func (f *watchedDir) has() string {
	var lines []string
	for _, c := range f.Certificates() {
		file, _ := filepath.Rel(f.path, c.File)
		lines = append(lines, file+": "+strings.Join(c.Names, " "))
	}
	return strings.Join(lines, "; ")
}

func TestCertificatesAreFoundInEachLayout(t *testing.T) {
	ca := newAuthority(t)
	for name, test := range map[string]struct {
		make func(dir string)
		want string
	}{
		"certbot": {func(dir string) {
			ca.issue(filepath.Join(dir, "archive/a.test/fullchain1.pem"), filepath.Join(dir, "archive/a.test/privkey1.pem"), 0, "a.test", "*.A.test")
			link(t, "../../archive/a.test/fullchain1.pem", filepath.Join(dir, "live/a.test/fullchain.pem"))
			link(t, "../../archive/a.test/fullchain1.pem", filepath.Join(dir, "live/a.test/cert.pem"))
			link(t, "../../archive/a.test/privkey1.pem", filepath.Join(dir, "live/a.test/privkey.pem"))
			write(t, filepath.Join(dir, "live/README"), []byte("text"))
		}, "a.test/fullchain.pem: a.test *.a.test"},
		"lego": {func(dir string) {
			ca.issue(filepath.Join(dir, "live/_.a.test.crt"), filepath.Join(dir, "live/_.a.test.key"), 0, "*.a.test")
			ca.issue(filepath.Join(dir, "live/b.test.crt"), filepath.Join(dir, "live/b.test.key"), 0, "b.test")
			write(t, filepath.Join(dir, "live/b.test.issuer.crt"), ca.PEM)
			write(t, filepath.Join(dir, "live/b.test.json"), []byte("{}"))
		}, "_.a.test.crt: *.a.test; b.test.crt: b.test"},
		"kubernetes": {func(dir string) {
			ca.issue(filepath.Join(dir, "live/..1/tls.crt"), filepath.Join(dir, "live/..1/tls.key"), 0, "a.test")
			write(t, filepath.Join(dir, "live/..1/ca.crt"), ca.PEM)
			link(t, "..1", filepath.Join(dir, "live/..data"))
			for _, file := range []string{"tls.crt", "tls.key", "ca.crt"} {
				link(t, "..data/"+file, filepath.Join(dir, "live", file))
			}
		}, "tls.crt: a.test"},
		"rollcall certs init": {func(dir string) {
			ca.issue(filepath.Join(dir, "live/eds.pem"), filepath.Join(dir, "live/eds-key.pem"), 0, "localhost", "127.0.0.1")
			write(t, filepath.Join(dir, "live/ca.pem"), ca.PEM)
			write(t, filepath.Join(dir, "live/ca-key.pem"), ca.KeyPEM)
		}, "eds.pem: localhost"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			test.make(dir)
			f := watchDir(filepath.Join(dir, "live"))
			if got := f.has(); got != test.want || f.Err() != nil || f.log.Len() > 0 {
				t.Errorf("found %q, want %q; wrong: %v; log: %s", got, test.want, f.Err(), f.log.String())
			}
		})
	}
}

func TestNameBelongsToTheCertificateThatLastsLongest(t *testing.T) {
	ca, dir := newAuthority(t), t.TempDir()
	at := func(file string) string { return filepath.Join(dir, file) }
	ca.issue(at("a.crt"), at("a.key"), 100*time.Hour, "a.test", "b.test")
	ca.issue(at("b.crt"), at("b.key"), 200*time.Hour, "b.test")
	ca.issue(at("c.crt"), at("c.key"), 100*time.Hour, "b.test")
	if got, want := watchDir(dir).has(), "a.crt: a.test; b.crt: b.test"; got != want {
		t.Errorf("found %q, want %q", got, want)
	}
}

func TestRenewedCertificateWaitsForItsKey(t *testing.T) {
	ca, dir := newAuthority(t), t.TempDir()
	cert, key := filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key")
	ca.issue(cert, key, 0, "a.test")
	f := watchDir(dir)
	before := f.Certificates()[0]
	chain, private, err := ca.Issue(certs.Leaf{Hosts: []string{"a.test"}})
	if err != nil {
		t.Fatal(err)
	}
	write(t, cert, chain)
	if f.after(time.Second) || !bytes.Equal(f.Certificates()[0].Chain, before.Chain) || f.log.Len() > 0 {
		t.Errorf("a certificate without its key is used, or logged: %s", f.log.String())
	}
	write(t, key, private)
	if !f.after(time.Second) || !bytes.Equal(f.Certificates()[0].Chain, chain) || f.after(time.Second) {
		t.Error("the renewed pair is not used, or again and again")
	}
}

func TestChainThatIsBeingWrittenIsNotUsed(t *testing.T) {
	ca, dir := newAuthority(t), t.TempDir()
	cert, key := filepath.Join(dir, "a.crt"), filepath.Join(dir, "a.key")
	ca.issue(cert, key, 0, "a.test")
	leaf, _ := os.ReadFile(cert)
	write(t, cert, append(leaf, ca.PEM...))
	f := watchDir(dir)
	write(t, cert, leaf)
	if f.Scan(f.now) {
		t.Error("half a chain is used")
	}
	write(t, cert, append(leaf, ca.PEM...))
	if f.after(time.Second) {
		t.Error("the same chain counts as another one")
	}
}

func TestWhatCannotBeUsedIsNamedWithItsCause(t *testing.T) {
	ca, dir := newAuthority(t), t.TempDir()
	at := func(file string) string { return filepath.Join(dir, file) }
	ca.issue(at("ended.crt"), at("ended.key"), -time.Hour, "ended.test")
	chain, key, err := ca.Issue(certs.Leaf{Hosts: []string{"soon.test"}, Validity: time.Hour, Backdate: 24 * time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	write(t, at("soon.crt"), chain)
	write(t, at("soon.key"), key)
	ca.issue(at("lone.crt"), at("lone.txt"), 0, "lone.test")
	ca.issue(at("client.crt"), at("client.key"), 0)
	ca.issue(at("other.crt"), at("other.key"), 0, "other.test")
	ca.issue(at("x.txt"), at("other.key"), 0, "other.test")
	write(t, at("text.crt"), []byte("text"))
	write(t, at("text.key"), []byte("text"))
	f := watchDir(dir)
	for file, want := range map[string]string{
		"ended.crt": "it expired on ", "soon.crt": "it expires on ", "lone.crt": "its key is missing: want lone.key in the same directory",
		"client.crt": "it covers no host", "other.crt": "private key does not match public key", "text.crt": "failed to find any PEM data",
	} {
		line := ""
		for l := range strings.Lines(f.log.String()) {
			if strings.Contains(l, file) {
				line = l
			}
		}
		if !strings.Contains(line, want) || !strings.Contains(f.Err().Error(), want) {
			t.Errorf("%s: the log has %q, want %q", file, line, want)
		}
	}
	if got, want := f.has(), "ended.crt: ended.test; soon.crt: soon.test"; got != want {
		t.Errorf("used: %q, want %q", got, want)
	}
	for range 3 {
		f.after(time.Minute)
	}
	if n := strings.Count(f.log.String(), "\n"); n != 6 {
		t.Errorf("%d lines, want each once: %s", n, f.log.String())
	}
}

func TestFolderWithoutCertificatesSaysWhatItWants(t *testing.T) {
	dir := t.TempDir()
	if err := watchDir(dir).Err(); err == nil || !strings.Contains(err.Error(), "want fullchain.pem with privkey.pem (certbot)") {
		t.Errorf("error %v", err)
	}
	if err := watchDir(filepath.Join(dir, "none")).Err(); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Errorf("error %v", err)
	}
}

func TestRemovedCertificateLeavesAfterAWhile(t *testing.T) {
	ca, dir := newAuthority(t), t.TempDir()
	at := func(file string) string { return filepath.Join(dir, file) }
	ca.issue(at("a.crt"), at("a.key"), 0, "a.test")
	ca.issue(at("b.crt"), at("b.key"), 0, "b.test")
	f := watchDir(dir)
	remove := func(name string) {
		if err := os.Remove(at(name)); err != nil {
			t.Fatal(err)
		}
	}
	remove("a.crt")
	remove("a.key")
	if f.after(time.Second) || !f.after(renewalGrace) {
		t.Errorf("it left at once, or not at all")
	}
	remove("b.crt")
	remove("b.key")
	for range 2 {
		if f.after(time.Hour) || f.has() != "b.crt: b.test" {
			t.Errorf("a folder that is empty took away the last certificate: %q", f.has())
		}
	}
}

func TestKeyThatEnvoyRefusesIsLeftOut(t *testing.T) {
	dir := t.TempDir()
	newAuthority(t).issue(filepath.Join(dir, "good.crt"), filepath.Join(dir, "good.key"), 0, "good.test")
	public, private, err := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: []string{"odd.test"}, NotAfter: time.Now().AddDate(1, 0, 0)}
	cert, unsigned := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, unwritten := x509.MarshalPKCS8PrivateKey(private)
	if err := errors.Join(err, unsigned, unwritten); err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "odd.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	write(t, filepath.Join(dir, "odd.key"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	f := watchDir(dir)
	if all, wrong := f.Certificates(), f.LoggedProblems(); len(all) != 1 || !strings.Contains(wrong[filepath.Join(dir, "odd.crt")], "its key type is not supported by Envoy") {
		t.Errorf("%d certificates, and wrong is %q", len(all), wrong)
	}
}
