package certdir

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// writeRSA writes a self-signed RSA certificate as rsa.crt and rsa.key.
func writeRSA(t *testing.T, dir string, life time.Duration, hosts ...string) {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: hosts, NotAfter: time.Now().Add(life)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, "rsa.crt"), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	write(t, filepath.Join(dir, "rsa.key"), pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

// describeSites returns each site as "NAME NAME: FILE FILE".
func describeSites(d *Dir) string {
	var sites []string
	for _, site := range d.Sites() {
		words := []string{strings.Join(site.Names, " ") + ":"}
		for _, c := range site.Certificates {
			words = append(words, filepath.Base(c.File))
		}
		sites = append(sites, strings.Join(words, " "))
	}
	return strings.Join(sites, "; ")
}

func TestNameHasBothTypesOfCertificateUntilOneExpires(t *testing.T) {
	const day = 24 * time.Hour
	dir := t.TempDir()
	newAuthority(t).issue(filepath.Join(dir, "ec.crt"), filepath.Join(dir, "ec.key"), 60*day, "a.test", "b.example", "c.example", "only.org")
	writeRSA(t, dir, 30*day, "a.test", "*.example")
	d := watchDir(dir)
	if got, want := describeSites(d.Dir), "a.test b.example c.example: rsa.crt ec.crt; only.org: ec.crt; *.example: rsa.crt"; got != want {
		t.Errorf("the sites are %q, want %q", got, want)
	}
	if !d.after(31 * day) {
		t.Error("the expiry is not reported as a change")
	}
	if got, want := describeSites(d.Dir), "a.test b.example c.example only.org: ec.crt; *.example: rsa.crt"; got != want {
		t.Errorf("after the expiry, the sites are %q, want %q", got, want)
	}
}
