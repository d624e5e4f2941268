// Package jointest has a server that lets machines in, as far as a machine sees that.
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

const life = 90 * 24 * time.Hour // of a machine's certificate

// Authority is a CA that signs what it is asked for.
type Authority struct {
	*certs.CA
	t    testing.TB
	pair tls.Certificate
}

// NewAuthority makes one.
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

// Token is that of an invitation.
func (a *Authority) Token() string {
	return joinclient.Invitation{CA: sha256.Sum256(a.pair.Certificate[0]), Secret: [16]byte{1, 2, 3}}.String()
}

// sign returns a certificate for the key of a request, which began some time ago.
func (a *Authority) sign(request string, ago time.Duration) string {
	block, _ := pem.Decode([]byte(request))
	csr, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil || csr.CheckSignature() != nil {
		a.t.Errorf("the request is not signed: %v", err)
		return ""
	}
	from := time.Now().Add(-ago)
	template := &x509.Certificate{SerialNumber: big.NewInt(from.UnixNano()), Subject: pkix.Name{CommonName: "machine"}, NotBefore: from, NotAfter: from.Add(life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	der, err := x509.CreateCertificate(rand.Reader, template, a.pair.Leaf, csr.PublicKey, a.pair.PrivateKey)
	if err != nil {
		a.t.Error(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// Server lets every machine in that shows a secret, or a certificate of its CA.
type Server struct {
	*httptest.Server
	Addr string // host:port
	CA   *Authority

	mu      sync.Mutex
	answer  joinclient.Response // but for what depends on the request
	ago     time.Duration
	lose    int
	refusal string
	asked   []joinclient.Request
	conns   map[string]bool
}

// Loopback is the certificate of a server on this machine.
var Loopback = certs.Leaf{Name: "eds", Hosts: []string{"127.0.0.1"}}

// Start starts a server that shows a certificate of ca, until the test ends. It lets upstreams in.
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
	s.TLS = &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{pair}, ClientAuth: tls.VerifyClientCertIfGiven, ClientCAs: peers}
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	t.Cleanup(s.Close)
	s.Addr = s.Listener.Addr().String()
	s.answer = joinclient.Response{Name: "web", Role: joinclient.Upstream, Fleet: "shop", CA: string(ca.PEM), EDSPublic: []string{"eds-public-key x"},
		Keys: &joinclient.Keys{Version: 5, Keys: []string{Key(1), Key(2)}}, Servers: []joinclient.Server{{HTTP: s.Addr, XDS: "127.0.0.1:18000", Gossip: "127.0.0.1:7946"}}}
	return s
}

// Key returns a gossip key.
func Key(n byte) string {
	return base64.StdEncoding.EncodeToString([]byte(strings.Repeat(string(rune(n)), 32)))
}

// Set changes what the server answers.
func (s *Server) Set(change func(a *joinclient.Response)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.answer)
}

// Backdate has certificates begin some time ago.
func (s *Server) Backdate(ago time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ago = ago
}

// Lose has the next n answers never arrive.
func (s *Server) Lose(n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lose = n
}

// Refuse has the server let nobody in.
func (s *Server) Refuse(reason string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusal = reason
}

// Asked returns what has arrived, and over how many connections.
func (s *Server) Asked() (requests []joinclient.Request, conns int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append(requests, s.asked...), len(s.conns)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var request joinclient.Request
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		s.CA.t.Errorf("the request is no JSON: %v", err)
	}
	s.asked, s.conns[r.RemoteAddr] = append(s.asked, request), true
	if s.lose > 0 {
		s.lose--
		panic(http.ErrAbortHandler)
	}
	known := r.URL.Path == joinclient.JoinPath && request.Secret != "" || r.URL.Path == joinclient.RenewPath && len(r.TLS.VerifiedChains) > 0
	if !known || s.refusal != "" {
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(map[string]string{"title": "Forbidden", "detail": s.refusal + " "})
		return
	}
	a := s.answer
	a.Address = netip.MustParseAddrPort(r.RemoteAddr).Addr().String()
	if request.CSR != "" {
		a.Certificate = s.CA.sign(request.CSR, s.ago)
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
