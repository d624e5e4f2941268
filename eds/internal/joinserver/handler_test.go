package joinserver

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// fakeKeyring is a pool's keys in memory.
type fakeKeyring struct {
	mu   sync.Mutex
	keys []string
	made int

	asked func() // is called once, before the next List
}

func (r *fakeKeyring) List() (list []Key, err error) {
	if asked := r.asked; asked != nil {
		r.asked = nil
		asked()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range r.keys {
		list = append(list, Key{Fingerprint: "of " + k, Text: k})
	}
	return list, nil
}

func (r *fakeKeyring) New() (Key, error) {
	r.made++
	text := fmt.Sprint("new ", r.made)
	return Key{"of " + text, text}, nil
}

func (r *fakeKeyring) Fingerprint(text string) string { return "of " + text }

func (r *fakeKeyring) Replace(keys ...string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys = keys
	return nil
}

// server is an EDS server as far as machines see it when they join.
type server struct {
	*testing.T
	*Handler
	keyring *fakeKeyring
	at      string // ip:port
}

func serve(t *testing.T, db database.Transactor, self byte, authority []byte) *server {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	a, err := OpenAuthority(db, authority, nil)
	if err != nil {
		t.Fatal(err)
	}
	store, err := NewStore(db, uuid.UUID{self}, func(string) { t.Error("a record cannot be read") }, logger)
	if err != nil {
		t.Fatal(err)
	}
	s := &server{T: t, keyring: &fakeKeyring{keys: []string{"old"}}}
	gate := &CertVerifier{Authority: a, Store: store}
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := map[string]func(http.ResponseWriter, *http.Request) error{joinclient.JoinPath: s.Join, joinclient.RenewPath: s.Renew, "/": func(w http.ResponseWriter, r *http.Request) error {
			<-r.Context().Done()
			return nil
		}}[r.URL.Path]
		if err := answer(w, r); err != nil {
			p, ok := errors.AsType[*problem.Problem](err)
			if !ok {
				t.Error(err)
				return
			}
			p.Write(w)
		}
	}))
	s.at = web.Listener.Addr().String()
	s.Handler = NewHandler(Options{CertVerifier: gate, Fleet: "rollcall", Keys: s.keyring, Logger: logger, Servers: func() []joinclient.Server { return []joinclient.Server{{HTTP: s.at, XDS: s.at}} }})
	web.Listener = tls.NewListener(gate.Listener(web.Listener), gate.TLS(tls.VerifyClientCertIfGiven, "http/1.1"))
	web.Config.ErrorLog = slog.NewLogLogger(logger.Handler(), slog.LevelDebug)
	web.Start()
	t.Cleanup(web.Close)
	return s
}

// invite returns the secret of an invitation.
func (s *server) invite(i Invitation) string {
	s.Helper()
	i.CreatedBy, i.MaxUses = "alice", max(i.MaxUses, 1)
	token, _, err := s.Invite(i, time.Hour)
	if err != nil {
		s.Fatal(err)
	}
	read, err := joinclient.ParseInvitation(token)
	if err != nil || !read.Trusts(s.Authority.signerCertificate().Raw) {
		s.Fatalf("the token %s names another CA, %v", token, err)
	}
	return base64.RawURLEncoding.EncodeToString(read.Secret[:])
}

// machine has a key, and a certificate once it has joined.
type machine struct {
	*testing.T
	key  *ecdsa.PrivateKey
	cert []byte
}

func newMachine(t *testing.T) *machine {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return &machine{T: t, key: key}
}

func (m *machine) csr() string {
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, m.key)
	if err != nil {
		m.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}))
}

func (m *machine) client(s *server) *http.Client {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(s.Authority.PEM())
	config := &tls.Config{RootCAs: roots}
	if m.cert != nil {
		config.Certificates = []tls.Certificate{{Certificate: [][]byte{m.cert}, PrivateKey: m.key}}
	}
	transport := &http.Transport{TLSClientConfig: config}
	m.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: 20 * time.Second}
}

// ask returns what the server gives, or its refusal.
func (m *machine) ask(s *server, path string, r joinclient.Request) (a joinclient.Response, refusal string) {
	m.Helper()
	body, _ := json.Marshal(r)
	answer, err := m.client(s).Post("https://"+s.at+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return a, err.Error()
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		return a, fmt.Sprint(answer.StatusCode, " ", string(text))
	}
	if err := json.Unmarshal(text, &a); err != nil {
		m.Fatal(err)
	}
	if block, _ := pem.Decode([]byte(a.Certificate)); block != nil {
		m.cert = block.Bytes
	}
	return a, ""
}

func (m *machine) join(s *server, secret string) (joinclient.Response, string) {
	m.Helper()
	return m.ask(s, joinclient.JoinPath, joinclient.Request{Secret: secret, CSR: m.csr(), Name: "web-1"})
}

func TestMachineGetsWhatItsRoleMayHave(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	for _, tt := range []struct {
		role            joinclient.Role
		keys, authority bool
		may             auth.Role
	}{
		{joinclient.Upstream, true, false, auth.Machine},
		{joinclient.Envoy, false, false, auth.Viewer},
		{joinclient.Operator, false, false, auth.Operator},
		{joinclient.EDS, true, true, auth.Operator},
	} {
		m, name := newMachine(t), "my-"+string(tt.role)
		a, refusal := m.ask(s, joinclient.JoinPath, joinclient.Request{Secret: s.invite(Invitation{Role: tt.role}), CSR: m.csr(), Name: name})
		if refusal != "" || a.Role != tt.role || a.Name != name || a.Address != "127.0.0.1" {
			t.Fatalf("%s: %+v %s", tt.role, a, refusal)
		}
		if (a.Keys != nil) != tt.keys || (a.Authority != nil) != tt.authority {
			t.Errorf("%s gets the pool's keys: %t, the CA's: %t", tt.role, a.Keys != nil, a.Authority != nil)
		}
		cert, err := x509.ParseCertificate(m.cert)
		if err != nil {
			t.Fatal(err)
		}
		if who, ok := Identify(cert.URIs[0].String()); !ok || who.Role != tt.may || who.Name != name {
			t.Errorf("%s is %+v, want role %s", tt.role, who, tt.may)
		}
		if renewed, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{KeepsAuthority: true}); refusal != "" || renewed.Certificate != "" || (renewed.Keys != nil) != tt.keys {
			t.Errorf("%s renews: %+v %s", tt.role, renewed, refusal)
		}
	}
}

// A database may be a backup from before a machine has joined: it has to be listed, or it could not be revoked.
func TestMachineIsWhatItsCertificateSays(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	restored := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m := newMachine(t)
	m.join(s, s.invite(Invitation{Role: joinclient.Envoy}))
	if a, refusal := m.ask(restored, joinclient.RenewPath, joinclient.Request{}); refusal != "" || a.Role != joinclient.Envoy || len(restored.Store.Machines()) != 1 {
		t.Errorf("%+v %s, and the machines %+v", a, refusal, restored.Store.Machines())
	}
	other := restored.Store.Machines()[0]
	other.Role = joinclient.EDS // as a database says
	if _, err := restored.Store.Upsert(other); err != nil {
		t.Fatal(err)
	}
	if a, refusal := m.ask(restored, joinclient.RenewPath, joinclient.Request{}); refusal != "" || a.Authority != nil || a.Keys != nil {
		t.Errorf("a machine for Envoys gets %+v %s", a, refusal)
	}
	if _, err := restored.Handler.queryPeer(t.Context(), s.at); err != nil {
		t.Fatal(err)
	}
	if n := len(s.Store.Machines()); n != 1 {
		t.Errorf("%d machines: an EDS server is none by the certificate of its port", n)
	}
}

func TestMachineNamesThatResembleFlagsOrPathsAreSanitized(t *testing.T) {
	from := netip.MustParseAddr("fd00::5")
	for wanted, want := range map[string]string{
		"web-1": "web-1", "": "fd00::5", "..": "fd00::5", "--yes": "yes", "a/eds/b": "aedsb", "w\u202eeb\n": "web", "\u00fcber": "ber", strings.Repeat("x", 99): strings.Repeat("x", 63),
	} {
		if name := sanitizeName(wanted, from); name != want {
			t.Errorf("%q becomes %q, want %q", wanted, name, want)
		}
		id := spiffeID(joinclient.Upstream, sanitizeName(wanted, from), "0123abcd")
		if who, ok := Identify(id); !ok || who.Role != auth.Machine || who.Name != want {
			t.Errorf("%s is %+v", id, who)
		}
	}
}

func TestServerThatNoMachineReachesInvitesNone(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	s.Servers = func() []joinclient.Server { return []joinclient.Server{{XDS: s.at}} }
	if token, _, err := s.Invite(Invitation{Role: joinclient.Envoy, MaxUses: 1}, time.Hour); err == nil || token != "" {
		t.Errorf("it makes an invitation to a server without an address: %v", err)
	}
}

func TestInvitationIsLimitedToItsNumberOfUses(t *testing.T) {
	db := databasetest.New(t)
	s := serve(t, db, 1, nil)
	secret := s.invite(Invitation{Role: joinclient.Envoy, MaxUses: 2})
	first := newMachine(t)
	for range 3 { // an answer may be lost
		if _, refusal := first.join(s, secret); refusal != "" {
			t.Fatal(refusal)
		}
	}
	if _, refusal := newMachine(t).join(s, secret); refusal != "" {
		t.Fatal(refusal)
	}
	restarted := serve(t, db, 1, nil)
	if _, refusal := newMachine(t).join(restarted, secret); !strings.Contains(refusal, "403") || !strings.Contains(refusal, "was used, by web-1-") {
		t.Errorf("the third machine is answered %q", refusal)
	}
	if _, refusal := first.join(restarted, secret); refusal != "" {
		t.Errorf("the first one may not ask again: %s", refusal)
	}
}

func TestInvalidInvitationIsRefusedWithTheReason(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	other := serve(t, databasetest.New(t), 2, s.Authority.Export())
	late := s.invite(Invitation{Role: joinclient.Envoy})
	s.Store.mu.Lock()
	for key, i := range s.Store.invitations {
		i.ExpiresAt = time.Now().Add(-time.Minute)
		s.Store.invitations[key] = i
	}
	s.Store.mu.Unlock()
	for _, tt := range []struct {
		name, secret, want string
	}{
		{"late", late, "403"},
		{"of another server", other.invite(Invitation{Role: joinclient.Envoy}), "did not create the invitation"},
		{"for another machine", s.invite(Invitation{Role: joinclient.Envoy, From: netip.MustParseAddr("10.0.0.9")}), "is for the machine at 10.0.0.9"},
		{"no base64", "%%", "400"},
		{"none", "", "403"},
	} {
		if _, refusal := newMachine(t).join(s, tt.secret); !strings.Contains(refusal, tt.want) {
			t.Errorf("%s: %q, want %q", tt.name, refusal, tt.want)
		}
	}
	if n := len(s.Store.Machines()); n > 0 {
		t.Errorf("%d machines have joined", n)
	}
}

func TestRevokedMachineIsCutOffAndRefused(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.CertVerifier.Run(ctx) })
	defer running.Wait()
	defer stop()
	m, stays := newMachine(t), newMachine(t)
	m.join(s, s.invite(Invitation{Role: joinclient.Upstream}))
	stays.join(s, s.invite(Invitation{Role: joinclient.Upstream}))
	conn, err := tls.Dial("tcp", s.at, m.client(s).Transport.(*http.Transport).TLSClientConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET / HTTP/1.1\r\nHost: eds\r\n\r\n")

	key, _ := keyID(&m.key.PublicKey)
	revoked, err := s.Revoke(key, "alice")
	if err != nil || revoked.Rotation == nil || revoked.Rotation.Fingerprint != "of new 1" {
		t.Fatalf("%+v, %v", revoked, err)
	}
	_ = conn.SetReadDeadline(time.Now().Add(20 * time.Second))
	if _, err := conn.Read(make([]byte, 1)); err == nil || errors.Is(err, context.DeadlineExceeded) || isTimeout(err) {
		t.Errorf("its open connection goes on: %v", err)
	}
	if _, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{}); refusal == "" {
		t.Error("it may renew")
	}
	m.cert = nil
	if _, refusal := m.join(s, s.invite(Invitation{Role: joinclient.Upstream})); !strings.Contains(refusal, "revoked") {
		t.Errorf("with another token it is answered %q", refusal)
	}
	a, refusal := stays.ask(s, joinclient.RenewPath, joinclient.Request{})
	if refusal != "" || !slices.Equal(a.Keys.Keys, []string{"old", "new 1"}) || a.Keys.Version == 0 {
		t.Errorf("the other one gets %+v %s", a.Keys, refusal)
	}
}

func isTimeout(err error) bool {
	timeout, ok := errors.AsType[net.Error](err)
	return ok && timeout.Timeout()
}

func TestOtherServerRefusesTheMachineAndGetsTheNewKey(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	other := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m := newMachine(t)
	m.join(s, s.invite(Invitation{Role: joinclient.Upstream}))
	key, _ := keyID(&m.key.PublicKey)
	if _, err := s.Revoke(key, "alice"); err != nil {
		t.Fatal(err)
	}
	b, err := Encode(s.Store.DrainOutbox())
	if err != nil {
		t.Fatal(err)
	}
	list, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := other.Store.Merge(list); err != nil || other.Store.Digest() != s.Store.Digest() {
		t.Errorf("the servers have different machines, %v", err)
	}
	if _, refusal := m.ask(other, joinclient.RenewPath, joinclient.Request{}); refusal == "" {
		t.Error("the other server lets it in")
	}
	f := keySyncer{Handler: other.Handler}
	f.sync(t.Context(), time.Now())
	if keys, _ := other.keyring.List(); !hasKey(keys, "of new 1") || other.behind() {
		t.Errorf("it has %v", keys)
	}
}
