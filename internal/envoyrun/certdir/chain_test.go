package certdir

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

type signed struct {
	cert            *x509.Certificate
	key             *ecdsa.PrivateKey
	certPEM, keyPEM []byte
}

// sign issues a certificate for a year. It is self-signed if issuer is nil.
func sign(t *testing.T, name string, issuer *signed, issuerURLs ...string) *signed {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(err)
	s := &signed{key: key, cert: &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{name + ".test"}, IssuingCertificateURL: issuerURLs,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: name != "shop", BasicConstraintsValid: true,
	}}
	if issuer == nil {
		issuer = s
	}
	der, err := x509.CreateCertificate(rand.Reader, s.cert, issuer.cert, key.Public(), issuer.key)
	must(err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	must(err)
	s.certPEM = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	s.keyPEM = pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	return s
}

const issuerURL = "http://ca.invalid/issuer.der"

func TestCertificateWithoutItsIntermediateIsReportedAndServed(t *testing.T) {
	root := sign(t, "root", nil)
	intermediate := sign(t, "intermediate", root)
	bought, private := sign(t, "shop", intermediate, issuerURL), sign(t, "shop", root, issuerURL)
	for name, test := range map[string]struct {
		leaf            *signed
		appended, caCrt []byte
		isReported      bool
	}{
		"alone":                           {leaf: bought, isReported: true},
		"with its intermediate":           {leaf: bought, appended: intermediate.certPEM},
		"with the root instead":           {leaf: bought, appended: root.certPEM, isReported: true},
		"with its intermediate in ca.crt": {leaf: bought, caCrt: slices.Concat(intermediate.certPEM, root.certPEM), isReported: true},
		"self-signed":                     {leaf: sign(t, "shop", nil, issuerURL)},
		"private, without a URL":          {leaf: sign(t, "shop", root)},
		"private, with its root":          {leaf: private, appended: root.certPEM},
		"private, with ca.crt":            {leaf: private, caCrt: root.certPEM},
	} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "shop.crt"), slices.Concat(test.leaf.certPEM, test.appended))
		write(t, filepath.Join(dir, "shop.key"), test.leaf.keyPEM)
		if test.caCrt != nil {
			write(t, filepath.Join(dir, "ca.crt"), test.caCrt)
		}
		watched := watchDir(dir)
		problem := watched.LoggedProblems()[filepath.Join(dir, "shop.crt")]
		if strings.Contains(problem, "lacks its intermediate") != test.isReported || (watched.Err() != nil) != test.isReported {
			t.Errorf("%s: the problem is %q, and the error %v", name, problem, watched.Err())
		}
		if test.isReported && !strings.Contains(problem, "whole bundle") {
			t.Errorf("%s: the problem %q does not advise the whole bundle", name, problem)
		}
		if watched.has() != "shop.crt: shop.test" || watched.LoadErr() != nil || !reload.Usable(watched.Err()) {
			t.Errorf("%s: it serves %q, with the error %v", name, watched.has(), watched.Err())
		}
	}
}

func TestReportAboutAPrivateCAHidesNoExpiryAndEndsWithItsRoot(t *testing.T) {
	dir, root := t.TempDir(), sign(t, "root", nil)
	leaf := sign(t, "shop", root, issuerURL)
	write(t, filepath.Join(dir, "shop.crt"), leaf.certPEM)
	write(t, filepath.Join(dir, "shop.key"), leaf.keyPEM)
	watched := watchDir(dir)
	if err := watched.Err(); err == nil || !strings.Contains(err.Error(), "save that root as ca.crt") {
		t.Errorf("without the root: %v", err)
	}
	watched.Scan(leaf.cert.NotAfter.Add(-time.Hour))
	if err := watched.Err(); reload.Usable(err) || !strings.Contains(err.Error(), "it expires on") {
		t.Errorf("shortly before the expiry: %v", err)
	}
	write(t, filepath.Join(dir, "ca.crt"), root.certPEM)
	watched.after(time.Second)
	if err := watched.Err(); err != nil {
		t.Errorf("with the root: %v", err)
	}
}

func TestGapBeyondTheFirstLinkIsLoggedOnceAndIsNoProblem(t *testing.T) {
	root := sign(t, "root", nil, issuerURL)
	second := sign(t, "second", root, issuerURL)
	first := sign(t, "first", second, issuerURL)
	leaf := sign(t, "shop", first, issuerURL)
	for name, test := range map[string]struct {
		appended []byte
		lines    int
	}{
		"one intermediate":       {first.certPEM, 1},
		"both intermediates":     {slices.Concat(first.certPEM, second.certPEM), 0},
		"the bundle, in reverse": {slices.Concat(root.certPEM, second.certPEM, first.certPEM), 0},
	} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "shop.crt"), slices.Concat(leaf.certPEM, test.appended))
		write(t, filepath.Join(dir, "shop.key"), leaf.keyPEM)
		write(t, filepath.Join(dir, "ca.crt"), root.certPEM)
		watched := watchDir(dir)
		watched.after(time.Hour)
		log := watched.log.String()
		const gap = `shop.crt ends_with="CN=first" unknown_issuer="CN=second"`
		if strings.Count(log, "\n") != test.lines || strings.Count(log, gap) != test.lines {
			t.Errorf("%s: want %d lines about the gap, but the log has\n%s", name, test.lines, log)
		}
		if watched.has() != "shop.crt: shop.test" || watched.Err() != nil {
			t.Errorf("%s: it serves %q, with the error %v", name, watched.has(), watched.Err())
		}
	}
}
