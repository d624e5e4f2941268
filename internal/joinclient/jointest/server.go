// Package jointest provides a fake EDS server that answers join and renewal requests, for tests of package joinclient
// and of the commands that use it.
package jointest

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

const certLifetime = 90 * 24 * time.Hour // Lifetime of a machine's certificate.

// Authority is a test CA that signs any request.
type Authority struct {
	*certs.CA
	t    testing.TB
	pair tls.Certificate
}

// NewAuthority returns a new test CA.
func NewAuthority(t testing.TB) *Authority {
	t.Helper()
	ca, err := certs.NewCA("fleet", 0)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(ca.PEM, ca.KeyPEM)
	if err != nil {
		t.Fatal(err)
	}
	return &Authority{ca, t, pair}
}

// Token returns an invitation token that pins this CA.
func (a *Authority) Token() string {
	return joinclient.Invitation{CA: sha256.Sum256(a.pair.Certificate[0]), Secret: [16]byte{1, 2, 3}}.String()
}

// sign returns a certificate for the key in a CSR, backdated by ago.
func (a *Authority) sign(request string, ago time.Duration) string {
	block, _ := pem.Decode([]byte(request))
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil || csr.CheckSignature() != nil {
		a.t.Errorf("the request is not signed: %v", err)
		return ""
	}
	from := time.Now().Add(-ago)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(from.UnixNano()),
		Subject:      pkix.Name{CommonName: "machine"},
		NotBefore:    from,
		NotAfter:     from.Add(certLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, template, a.pair.Leaf, csr.PublicKey, a.pair.PrivateKey)
	if err != nil {
		a.t.Error(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Server admits any machine that presents a non-empty secret or a certificate from its CA.
type Server struct {
	*httptest.Server
	Addr string // The server's host:port.
	CA   *Authority

	mu       sync.Mutex
	response joinclient.Response // Template for responses. Fields that depend on the request are filled in by serve.
	backdate time.Duration
	toDrop   int
	refusal  string
	requests []joinclient.Request
	conns    map[string]bool
}

// Loopback describes a server certificate for 127.0.0.1.
var Loopback = certs.Leaf{Name: "eds", Hosts: []string{"127.0.0.1"}}

// Start starts a server with a certificate from ca, and stops it when the test ends. By default, machines get the
// upstream role.
func Start(t testing.TB, ca *Authority, leaf certs.Leaf) *Server {
	t.Helper()
	cert, key, err := ca.Issue(leaf)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair(append(cert, ca.PEM...), key)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{CA: ca, conns: make(map[string]bool)}
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(s.serve))
	peers := x509.NewCertPool()
	peers.AddCert(ca.pair.Leaf)
	s.TLS = &tls.Config{
		MinVersion:   tls.VersionTLS12,
		Certificates: []tls.Certificate{pair},
		ClientAuth:   tls.VerifyClientCertIfGiven,
		ClientCAs:    peers,
	}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	s.Addr = s.Listener.Addr().String()
	s.response = joinclient.Response{
		Name:      "web",
		Role:      joinclient.Upstream,
		Fleet:     "shop",
		CA:        string(ca.PEM),
		EDSPublic: []string{"eds-public-key x"},
		Keys:      &joinclient.Keys{Version: 5, Keys: []string{Key(1), Key(2)}},
		Servers:   []joinclient.Server{{HTTP: s.Addr, XDS: "127.0.0.1:18000", Gossip: "127.0.0.1:7946"}},
	}
	return s
}

// Key returns a deterministic gossip key in base64, which is different for each n.
func Key(n byte) string {
	return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(string(rune(n)), 32)))
}

// Set modifies the template for the server's responses.
func (s *Server) Set(change func(a *joinclient.Response)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.response)
}

// Backdate makes the validity of new certificates start the given duration in the past.
func (s *Server) Backdate(ago time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backdate = ago
}

// DropResponses makes the server abort the next n requests without a response.
func (s *Server) DropResponses(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.toDrop = n
}

// Refuse makes the server reject every request with the given reason.
func (s *Server) Refuse(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusal = reason
}

// Requests returns the requests received so far, and the number of connections that they used.
func (s *Server) Requests() (requests []joinclient.Request, conns int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(requests, s.requests...), len(s.conns)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var request joinclient.Request
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		s.CA.t.Errorf("the request is no JSON: %v", err)
	}
	s.requests, s.conns[r.RemoteAddr] = append(s.requests, request), true
	if s.toDrop > 0 {
		s.toDrop--
		panic(http.ErrAbortHandler)
	}
	known := (r.URL.Path == joinclient.JoinPath && request.Secret != "") ||
		(r.URL.Path == joinclient.RenewPath && len(r.TLS.VerifiedChains) > 0)
	if !known || s.refusal != "" {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(map[string]string{"title": "Forbidden", "detail": s.refusal + " "})
		return
	}
	a := s.response
	a.Address = netip.MustParseAddrPort(r.RemoteAddr).Addr().String()
	if request.CSR != "" {
		a.Certificate = s.CA.sign(request.CSR, s.backdate)
	}
	if request.Port != 0 && a.UnreachableReason == "" {
		conn, err := net.Dial("tcp", netip.AddrPortFrom(netip.MustParseAddr(a.Address), request.Port).String()) // #nosec G704 -- a server of tests, which calls back as the real one does
		if err != nil {
			a.UnreachableReason = err.Error()
		} else {
			_ = conn.Close()
		}
	}
	if a.Now.IsZero() {
		a.Now = time.Now()
	}
	_ = json.NewEncoder(w).Encode(a)
}
