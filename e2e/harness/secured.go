package harness

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/certs"
)

// Secured is a fleet whose EDS server requires certificates on both ports, and tokens from operators.
type Secured struct {
	*Fleet
	CA    *certs.CA
	Files certs.Files // The EDS server's files, for both ports.
	Dir   string
	Token string // An operator's API token.
}

// NewSecured writes the certificates and tokens of a fleet that has no processes yet.
func NewSecured(t *testing.T) *Secured {
	t.Helper()
	s := &Secured{Fleet: New(t), Dir: t.TempDir()}
	ca, err := certs.NewCA("test CA", 0)
	s.CA = must.Get(ca, err)(t)
	s.Files = certs.Files{Cert: s.Path("eds.pem"), Key: s.Path("eds-key.pem"), PeerCA: s.Path("ca.pem")}
	s.Write(s.Files.PeerCA, ca.PEM)
	s.Issue("eds", certs.Leaf{Name: "first", Hosts: []string{"127.0.0.1"}})
	s.Issue("envoy", certs.Leaf{Name: "envoy", ID: certs.EnvoyID})
	token, line, err := auth.NewToken(auth.Identity{Name: "olaf", Role: auth.Operator})
	s.Token = must.Get(token, err)(t)
	s.Write(s.Path("tokens"), []byte(line))
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(ca.PEM)
	testfleet.UseTLS(s.API, &tls.Config{RootCAs: pool}, token)
	return s
}

// Start starts the EDS server with additional flags, and an Envoy without retries.
func (s *Secured) Start(api envoy.API, args ...string) {
	s.T.Helper()
	f := s.Files
	s.AddEDS(append([]string{"--http-cert", f.Cert, "--http-key", f.Key, "--http-client-ca", f.PeerCA,
		"--http-tokens", s.Path("tokens"),
		"--xds-cert", f.Cert, "--xds-key", f.Key, "--xds-client-ca", f.PeerCA}, args...)...)
	s.AddEnvoy(api, "--tls-ca", f.PeerCA,
		"--tls-cert", s.Path("envoy.pem"), "--tls-key", s.Path("envoy-key.pem"), "--no-retries")
}

// Path returns the path of a certificate, key or token file.
func (s *Secured) Path(name string) string { return filepath.Join(s.Dir, name) }

// Write replaces a file atomically, so that a server never reloads half of it.
func (s *Secured) Write(path string, content []byte) {
	s.T.Helper()
	must.NoError(s.T, os.WriteFile(path+".new", content, 0o600))
	must.NoError(s.T, os.Rename(path+".new", path))
}

// Issue writes NAME.pem and NAME-key.pem.
func (s *Secured) Issue(name string, leaf certs.Leaf) {
	s.T.Helper()
	cert, key, err := s.CA.Issue(leaf)
	if err != nil {
		s.T.Fatal(err)
	}
	s.Write(s.Path(name+".pem"), cert)
	s.Write(s.Path(name+"-key.pem"), key)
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
