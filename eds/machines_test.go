package eds

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// fleetServer is an EDS server that machines join by invitation. Its own machine has joined.
type fleetServer struct {
	*server
	machine joinclient.Dir
	api     *client.Client
}

// startFleetServer starts a fleetServer. It joins the fleet of other, or founds a new fleet if other is nil.
func startFleetServer(t *testing.T, opts Options, other *fleetServer) *fleetServer {
	t.Helper()
	f := &fleetServer{machine: joinclient.Dir(filepath.Join(t.TempDir(), "machine"))}
	done := make(chan error, 1)
	opts.Machines.Join = true
	opts.Machines.Here = func(ctx context.Context, server, token string) {
		_, err := f.machine.Join(ctx, joinclient.Options{Server: server, Token: token})
		done <- err
	}
	if other != nil {
		authority, err := other.machine.Authority()
		keys, err2 := other.machine.GossipKeys()
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		opts.Machines.Authority, opts.Machines.Keys, opts.Seeds = authority, keys, []string{other.pool.Self().Gossip.String()}
	}
	f.server = startServer(t, opts)
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	var err error
	if f.api, err = client.New(client.Options{Servers: []string{"https://" + f.resources.http.Addr().String()}, TLS: machineTLS(t, f.machine)}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.api.Close)
	return f
}

// machineTLS returns the TLS configuration with which a joined machine connects to EDS servers.
func machineTLS(t *testing.T, machine joinclient.Dir) *tls.Config {
	t.Helper()
	at := func(name string) string { return filepath.Join(string(machine), name) }
	config, err := certs.Client(certs.Files{PeerCA: at("ca.pem"), Cert: at("machine.pem"), Key: at("machine-key.pem")})
	if err != nil {
		t.Fatal(err)
	}
	return config
}

// edsInvite returns the request for an invitation with the role eds, as the server's own user makes it.
func (f *fleetServer) edsInvite(t *testing.T) client.Invite {
	t.Helper()
	authority, err := f.machine.Authority()
	if err != nil {
		t.Fatal(err)
	}
	return client.Invite{Role: string(joinclient.EDS), From: "127.0.0.1", Authority: string(authority)}
}

// joinMachine invites and joins a machine with the given role, and returns the directory of its credentials.
func (f *fleetServer) joinMachine(t *testing.T, role joinclient.Role) joinclient.Dir {
	t.Helper()
	asked := client.Invite{Role: string(role)}
	if role == joinclient.EDS {
		asked = f.edsInvite(t)
	}
	invited, err := f.api.Invite(t.Context(), asked)
	if err != nil {
		t.Fatal(err)
	}
	machine := joinclient.Dir(filepath.Join(t.TempDir(), "machine"))
	if _, err := machine.Join(t.Context(), joinclient.Options{Server: invited.Value.Server, Token: invited.Value.Token, Name: "my-" + string(role)}); err != nil {
		t.Fatal(err)
	}
	return machine
}

// eventually polls a condition for up to 20 s of real time.
func eventually(t *testing.T, what string, ready func() bool) {
	t.Helper()
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(20 * time.Second); !ready(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out after 20 s waiting until %s", what)
		}
	}
}

func TestRevokedMachineIsDisconnectedFromHTTPAndXDSOnEveryServer(t *testing.T) {
	first := startFleetServer(t, Options{}, nil)
	second := startFleetServer(t, Options{}, first)
	machine := first.joinMachine(t, joinclient.Envoy)
	eventually(t, "the second server knows the machine", func() bool {
		known, err := second.api.Machines(t.Context())
		return err == nil && slices.ContainsFunc(known.Value, func(m client.Machine) bool { return m.Name == "my-envoy" })
	})
	const greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00" // The HTTP/2 preface (RFC 9113, section 3.4).
	ports := map[string]string{
		first.resources.http.Addr().String(): "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n", second.resources.http.Addr().String(): "GET /events HTTP/1.1\r\nHost: localhost\r\n\r\n",
		first.resources.xds.Addr().String(): greeting, second.resources.xds.Addr().String(): greeting,
	}
	config := machineTLS(t, machine)
	connect := func(addr, hello string) (*tls.Conn, error) {
		own := config.Clone()
		if own.NextProtos = []string{"http/1.1"}; hello == greeting {
			own.NextProtos = []string{"h2"}
		}
		conn, err := tls.Dial("tcp", addr, own)
		if err == nil {
			_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
			_, err = io.WriteString(conn, hello)
		}
		if err == nil {
			_, err = conn.Read(make([]byte, 1))
		}
		return conn, err
	}
	ended := make(chan error, len(ports))
	for addr, hello := range ports {
		conn, err := connect(addr, hello)
		if err != nil {
			t.Fatalf("%s: %v", addr, err)
		}
		defer conn.Close()
		go func() { _, err := io.Copy(io.Discard, conn); ended <- err }()
	}
	begin := time.Now()
	if _, err := first.api.RevokeMachine(t.Context(), "my-envoy"); err != nil {
		t.Fatal(err)
	}
	for range ports {
		if err, ok := errors.AsType[net.Error](<-ended); ok && err.Timeout() {
			t.Error("a connection of the revoked machine is still open, want it closed")
		}
	}
	t.Logf("disconnected after %s", time.Since(begin))
	for addr, hello := range ports {
		if conn, err := connect(addr, hello); err == nil {
			_ = conn.Close()
			t.Errorf("%s accepted a new connection from the revoked machine, want it rejected", addr)
		}
	}
}

// The role also determines whether a machine receives the gossip key and the CA's key.
func TestAPIAllowsOrDeniesRequestsAccordingToTheMachineRole(t *testing.T) {
	s := startFleetServer(t, Options{}, nil)
	program, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	requests := []struct{ what, method, path, body string }{
		{"read", http.MethodGet, "/status", ""},
		{"see machines", http.MethodGet, "/machines", ""},
		{"discover", http.MethodPost, "/v3/discovery:endpoints", `{"node":{"id":"a"},"resource_names":["web"]}`},
		{"register", http.MethodPut, "/register/web/" + program.Addr().String(), ""},
		{"change", http.MethodPatch, "/edsservice/web/" + program.Addr().String(), `{"draining":true}`},
		{"invite", http.MethodPost, "/invitations", `{"role":"envoy"}`},
		{"revoke", http.MethodDelete, "/machines/nobody", ""},
		{"report", http.MethodPut, "/clients/certificates", "{}"},
		{"list keys", http.MethodGet, "/keys", ""},
	}
	const reads = "read, see machines, discover, report, list keys"
	for role, want := range map[joinclient.Role]string{
		joinclient.Envoy: reads, joinclient.Upstream: reads + ", register",
		joinclient.Operator: reads + ", register, change, invite, revoke", joinclient.EDS: reads + ", register, change, invite, revoke",
	} {
		machine := s.joinMachine(t, role)
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: machineTLS(t, machine)}, Timeout: 20 * time.Second}
		for _, r := range requests {
			req, _ := http.NewRequestWithContext(t.Context(), r.method, "https://"+s.resources.http.Addr().String()+r.path, strings.NewReader(r.body))
			req.Header.Set("Content-Type", "application/json")
			resp, err := web.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, _ := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if allowed := resp.StatusCode != http.StatusForbidden && resp.StatusCode != http.StatusUnauthorized; allowed != slices.Contains(strings.Split(want, ", "), r.what) {
				t.Errorf("role %s may %s: %t (%d %.200s), want the opposite", role, r.what, allowed, resp.StatusCode, body)
			}
		}
		web.CloseIdleConnections()
		keys, err := machine.GossipKeys()
		authority, err2 := machine.Authority()
		if err := errors.Join(err, err2); err != nil || (keys != nil) != role.HasGossipKeys() || (authority != nil) != (role == joinclient.EDS) {
			t.Errorf("role %s has the wrong keys: gossip key %t, CA key %t, error %v", role, keys != nil, authority != nil, err)
		}
	}
}

// On loopback, Consul's port has no TLS, so it cannot ask for a machine's certificate.
func TestLoopbackConsulPortRequiresAuthenticationOnlyIfATokenFileIsConfigured(t *testing.T) {
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte("viewer alice "+strings.Repeat("ab", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]int{"": http.StatusOK, tokens: http.StatusForbidden} {
		s := startFleetServer(t, Options{ConsulHTTP: netip.MustParseAddrPort("127.0.0.1:0"), Access: Access{Tokens: file}}, nil)
		resp, err := http.Get("http://" + s.resources.consul.Addr().String() + "/v1/agent/services")
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("token file %q: status %s, want 403 with a file and 200 without", file, resp.Status)
		}
	}
}

func TestServerCertificateCoversListenAddressesAndConfiguredHosts(t *testing.T) {
	hosts := certificateHosts(Options{
		HTTP: netip.MustParseAddrPort("0.0.0.0:8080"), XDS: netip.MustParseAddrPort("[fd00::5%eth0]:18000"),
		Access: Access{Hosts: []string{"eds.example.org", "*"}}, Machines: Machines{Hosts: []string{"198.51.100.7"}},
	})
	for _, want := range []string{"127.0.0.1", "fd00::5", "eds.example.org", "198.51.100.7"} {
		if !slices.Contains(hosts, want) {
			t.Errorf("%s is missing from the certificate's hosts %v", want, hosts)
		}
	}
	if slices.Contains(hosts, "*") {
		t.Error("the certificate's hosts include *, want it left out")
	}
}

func TestBuiltInCACannotBeCombinedWithExternalCertificates(t *testing.T) {
	for _, access := range []Access{{HTTP: TLSFiles{Cert: "a", Key: "b"}}, {XDS: TLSFiles{Cert: "a", Key: "b"}}} {
		opts := Options{DataDir: t.TempDir(), Machines: Machines{Join: true}, Access: access}
		if err := opts.Check(); err == nil {
			t.Errorf("%+v: Check succeeded, want an error because an external CA could sign for machines", access)
		}
	}
}

// captureBuffer collects what several goroutines write.
type captureBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (n *captureBuffer) Write(b []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.text = append(n.text, b...)
	return len(b), nil
}

// startRecordingProxy forwards TCP connections to an address, and copies the traffic of both directions to sent.
func startRecordingProxy(t *testing.T, to string, sent io.Writer) (at string) {
	t.Helper()
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var passing sync.WaitGroup
	t.Cleanup(func() { _ = lis.Close(); passing.Wait() })
	passing.Go(func() {
		for {
			in, err := lis.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				return
			}
			pass := func(to, from net.Conn) {
				_, _ = io.Copy(io.MultiWriter(to, sent), from)
				_, _ = to.Close(), from.Close()
			}
			passing.Go(func() { pass(out, in) })
			passing.Go(func() { pass(in, out) })
		}
	})
	return lis.Addr().String()
}

func TestMachineEnrollmentLeaksNoSecretToTheNetworkOrLog(t *testing.T) {
	var seen captureBuffer
	s := startFleetServer(t, Options{Logger: slog.New(slog.NewTextHandler(&seen, &slog.HandlerOptions{Level: slog.LevelDebug}))}, nil)
	invited, err := s.api.Invite(t.Context(), s.edsInvite(t))
	if err != nil {
		t.Fatal(err)
	}
	machine := joinclient.Dir(filepath.Join(t.TempDir(), "machine"))
	if _, err := machine.Join(t.Context(), joinclient.Options{Server: startRecordingProxy(t, s.resources.http.Addr().String(), &seen), Token: invited.Value.Token}); err != nil {
		t.Fatal(err)
	}
	invitation, _ := joinclient.ParseInvitation(invited.Value.Token)
	keys, _ := machine.GossipKeys()
	authority, _ := machine.Authority()
	lines := strings.Fields(string(keys))
	seen.mu.Lock()
	defer seen.mu.Unlock()
	for what, secret := range map[string]string{
		"the token": invited.Value.Token, "the token's secret": base64.RawURLEncoding.EncodeToString(invitation.Secret[:]), "the gossip key": lines[len(lines)-1], "the CA's key": string(authority[len(authority)-99:]),
	} {
		if len(secret) < 16 || bytes.Contains(seen.text, []byte(secret)) {
			t.Errorf("%s is too short, or appears in the log or on the wire", what)
		}
	}
	if !bytes.Contains(seen.text, []byte("join request accepted")) || !bytes.Contains(seen.text, []byte{22, 3, 1}) { // These bytes begin a TLS handshake.
		t.Error("the capture lacks the join's log line or the TLS handshake, want both")
	}
}

func TestDeletingAJoinTokenFailsIfAQueryParameterIsInvalid(t *testing.T) {
	s := startFleetServer(t, Options{}, nil)
	if _, err := s.api.Invite(t.Context(), client.Invite{Role: string(joinclient.Envoy)}); err != nil {
		t.Fatal(err)
	}
	open, err := s.api.Invitations(t.Context())
	if err != nil || len(open.Value.Invitations) == 0 {
		t.Fatalf("the invitations are %+v with error %v, want at least one", open.Value, err)
	}
	url := "https://" + s.resources.http.Addr().String() + "/invitations/" + open.Value.Invitations[0].ID
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: machineTLS(t, s.machine)}, Timeout: 20 * time.Second}
	defer web.CloseIdleConnections()
	for _, step := range []struct {
		query string
		want  int
	}{{"dry_run=true", http.StatusBadRequest}, {"local=maybe", http.StatusBadRequest}, {"local=TRUE", http.StatusOK}} {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodDelete, url+"?"+step.query, nil)
		resp, err := web.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != step.want {
			t.Errorf("DELETE with %s: status %d, want %d", step.query, resp.StatusCode, step.want)
		}
	}
}
