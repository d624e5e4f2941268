package harness

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// Secured is a fleet whose EDS server requires certificates on both ports, and tokens from operators.
type Secured struct {
	*Fleet
	CA    *certs.CA
	Files certs.Files // of the EDS server, for both ports
	Dir   string
	Token string
}

// NewSecured writes the certificates and tokens of a fleet that has no processes yet.
func NewSecured(t *testing.T) *Secured {
	t.Helper()
	l := &Secured{Fleet: New(t), Dir: t.TempDir()}
	ca, err := certs.NewCA("test CA", 0)
	l.CA = must.Get(ca, err)(t)
	l.Files = certs.Files{Cert: l.Path("eds.pem"), Key: l.Path("eds-key.pem"), PeerCA: l.Path("ca.pem")}
	l.Write(l.Files.PeerCA, ca.PEM)
	l.Issue("eds", certs.Leaf{Name: "first", Hosts: []string{"127.0.0.1"}})
	l.Issue("envoy", certs.Leaf{Name: "envoy", ID: certs.EnvoyID})
	token, line, err := auth.NewToken(auth.Identity{Name: "olaf", Role: auth.Operator})
	l.Token = must.Get(token, err)(t)
	l.Write(l.Path("tokens"), []byte(line))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca.PEM)
	l.API.UseTLS(&tls.Config{RootCAs: pool}, token)
	return l
}

// Start starts the EDS server with additional flags, and an Envoy without retries.
func (l *Secured) Start(api envoy.API, args ...string) {
	l.T.Helper()
	f := l.Files
	l.AddEDS(append([]string{"--http-cert", f.Cert, "--http-key", f.Key, "--http-client-ca", f.PeerCA, "--http-tokens", l.Path("tokens"),
		"--xds-cert", f.Cert, "--xds-key", f.Key, "--xds-client-ca", f.PeerCA}, args...)...)
	l.AddEnvoy(api, "--tls-ca", f.PeerCA, "--tls-cert", l.Path("envoy.pem"), "--tls-key", l.Path("envoy-key.pem"), "--no-retries")
}

// Path returns the path of a certificate, key or token file.
func (l *Secured) Path(name string) string { return filepath.Join(l.Dir, name) }

// Write replaces a file atomically, so that a server never reloads half of it.
func (l *Secured) Write(path string, content []byte) {
	l.T.Helper()
	if err := os.WriteFile(path+".new", content, 0o600); err != nil {
		l.T.Fatal(err)
	}
	if err := os.Rename(path+".new", path); err != nil {
		l.T.Fatal(err)
	}
}

// Issue writes NAME.pem and NAME-key.pem.
func (l *Secured) Issue(name string, leaf certs.Leaf) {
	l.T.Helper()
	cert, key, err := l.CA.Issue(leaf)
	if err != nil {
		l.T.Fatal(err)
	}
	l.Write(l.Path(name+".pem"), cert)
	l.Write(l.Path(name+"-key.pem"), key)
}

// UnrelatedTokens returns the contents of a token file that admits no client of the test.
func UnrelatedTokens(t *testing.T) string {
	_, line, err := auth.NewToken(auth.Identity{Name: "other", Role: auth.Viewer})
	return must.Get(line, err)(t)
}

// PolicyOfWeb returns the path of a policy file, and a function that sets the services that the Envoy "web" may read.
func (h *Fleet) PolicyOfWeb() (path string, may func(services string)) {
	path = filepath.Join(h.Dir, "policy")
	return path, func(services string) {
		h.T.Helper()
		must.NoError(h.T, os.WriteFile(path+".new", []byte("web: ["+services+"]\n"), 0o600))
		must.NoError(h.T, os.Rename(path+".new", path))
	}
}
