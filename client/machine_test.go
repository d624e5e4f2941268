package client_test

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile/textfiletest"
)

// joinedMachine is a machine directory, selected by ROLLCALL_JOINED, for a server that requires a certificate. The
// server lists one service, which it names after the caller's certificate.
type joinedMachine struct {
	t   *testing.T
	dir string
	ca  *certs.CA
}

func newJoinedMachine(t *testing.T) joinedMachine {
	t.Helper()
	ca, err := certs.NewCA("fleet", 0)
	if err != nil {
		t.Fatal(err)
	}
	m := joinedMachine{t, t.TempDir(), ca}
	t.Setenv("ROLLCALL_JOINED", m.dir)

	pair, err := tls.X509KeyPair(m.issue(certs.Leaf{Name: "eds", Hosts: []string{"127.0.0.1"}}))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]struct{}{r.TLS.PeerCertificates[0].Subject.CommonName: {}})
	}))
	server.TLS = &tls.Config{
		Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(),
	}
	server.TLS.ClientCAs.AppendCertsFromPEM(ca.PEM)
	server.StartTLS()
	t.Cleanup(server.Close)

	m.write("machine.yaml", "role: \"operator\"\nserver: [\""+server.URL+"\"]\n")
	m.write("ca.pem", string(ca.PEM))
	m.saveCertificate("first")
	return m
}

func (m joinedMachine) issue(leaf certs.Leaf) (cert, key []byte) {
	cert, key, err := m.ca.Issue(leaf)
	if err != nil {
		m.t.Fatal(err)
	}
	return cert, key
}

func (m joinedMachine) saveCertificate(name string) {
	cert, key := m.issue(certs.Leaf{Name: name})
	m.write("machine.pem", string(cert))
	m.write("machine-key.pem", string(key))
}

// write saves a file as Notepad would.
func (m joinedMachine) write(name, text string) {
	if err := os.WriteFile(filepath.Join(m.dir, name), []byte(textfiletest.Variants(text)["Notepad"]), 0o600); err != nil {
		m.t.Fatal(err)
	}
}

// With Options.Machine, the server's address also comes from the machine directory.
func TestClientReloadsTheSavedMachineCertificateAfterRenewal(t *testing.T) {
	m := newJoinedMachine(t)
	c, err := client.New(client.Options{Machine: true})
	if err != nil {
		t.Fatal(err)
	}
	assertCallsAs := func(name string) {
		defer c.Close() // The next request needs a new connection.
		answer, err := c.Services(t.Context())
		if _, ok := answer.Value[name]; err != nil || !ok {
			t.Errorf("got %s, %v, want the certificate %q", answer.JSON, err, name)
		}
	}
	assertCallsAs("first")
	m.saveCertificate("renewed")
	assertCallsAs("renewed")
}

func TestNewIgnoresCorruptSavedCredentialsUnlessTheOptionsRequireThem(t *testing.T) {
	for want, damage := range map[string]func(joinedMachine){
		"machine.yaml: line 1":      func(m joinedMachine) { m.write("machine.yaml", "role: operator\n") },
		"ca.pem has no certificate": func(m joinedMachine) { m.write("ca.pem", "") },
		"rollcall@ units":           func(m joinedMachine) { _ = os.Remove(filepath.Join(m.dir, "machine-key.pem")) },
	} {
		damage(newJoinedMachine(t))
		if _, err := client.New(client.Options{Machine: true}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
		for _, opts := range []client.Options{
			{},
			{Machine: true, Servers: []string{"127.0.0.1:1"}},
			{Machine: true, Token: "secret"},
			{Machine: true, TLS: new(tls.Config)},
		} {
			if _, err := client.New(opts); err != nil {
				t.Errorf("%+v reads the machine directory: %v", opts, err)
			}
		}
		t.Setenv("ROLLCALL_JOINED", "none")
		if _, err := client.New(client.Options{Machine: true}); err != nil {
			t.Errorf("without a machine directory: %v", err)
		}
	}
}
