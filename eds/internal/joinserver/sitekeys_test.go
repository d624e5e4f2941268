package joinserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// serveAuthorization opens a port that responds with the result of AuthorizeSiteKeys, and returns its address.
func (s *server) serveAuthorization() string {
	web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		isServer, err := s.AuthorizeSiteKeys(r)
		if p, ok := errors.AsType[*problem.Problem](err); ok {
			p.Write(w)
			return
		}
		fmt.Fprint(w, isServer)
	}))
	web.Listener = tls.NewListener(web.Listener, s.TLS(tls.VerifyClientCertIfGiven, "http/1.1"))
	web.Start()
	s.Cleanup(web.Close)
	return web.Listener.Addr().String()
}

// askForKeys returns nil if the server at addr would send the machine the sites' keys.
func (m *machine) askForKeys(s *server, addr string) error {
	dial := func(_ context.Context, addr string) (*tls.Conn, error) {
		return tls.Dial("tcp", addr, m.client(s).Transport.(*http.Transport).TLSClientConfig)
	}
	isServer, err := sitekeys.Exchange[bool](m.Context(), dial, addr, sitekeys.Request{})
	if isServer {
		m.Error("a machine passes for an EDS server")
	}
	return err
}

func TestOnlyServersAndPermittedMachinesGetTheSitesKeys(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	addr := s.serveAuthorization()
	if isServer, err := sitekeys.Exchange[bool](t.Context(), s.DialPeer, addr, sitekeys.Request{}); err != nil || !isServer {
		t.Errorf("an EDS server is recognised: %t, with the error %v", isServer, err)
	}
	if newMachine(t).askForKeys(s, addr) == nil {
		t.Error("a caller without a certificate gets the keys")
	}
	for _, role := range joinclient.Roles {
		for _, https := range []bool{false, true} {
			m, key := s.joins(s.invite(Invitation{Role: role, HTTPS: https}))
			isAllowed := https || role == joinclient.EDS
			if err := m.askForKeys(s, addr); (err == nil) != isAllowed {
				t.Errorf("role %s with HTTPS %t gets %v", role, https, err)
			}
			// A proxy can present the machine's certificate, but its caller cannot bind the request to the connection.
			resp, err := m.client(s).Post("https://"+addr+sitekeys.Path, "application/json", strings.NewReader("{}"))
			if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusForbidden {
				t.Errorf("role %s gets %v and %v for a request that is not bound", role, resp, err)
			}
			before := s.Store.Roster().LastSiteKeysRevocation()
			if _, err := s.Store.Revoke(key, "alice", nil); err != nil {
				t.Fatal(err)
			}
			if m.askForKeys(s, addr) == nil {
				t.Errorf("role %s gets the keys after its revocation", role)
			}
			if isReplaced := s.Store.Roster().LastSiteKeysRevocation().After(before); isReplaced != isAllowed {
				t.Errorf("revoking role %s with HTTPS %t replaces the keys: %t", role, https, isReplaced)
			}
		}
	}
}

func TestJoinedMachineGainsThePermissionAndKeepsItsRole(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	addr := s.serveAuthorization()
	m, _ := s.joins(s.invite(Invitation{Role: joinclient.Envoy}))
	ordinary := s.invite(Invitation{Role: joinclient.Operator})
	for _, secret := range []string{ordinary, "unknown", "?"} {
		if answer, _ := m.ask(s, joinclient.RenewPath, joinclient.Request{Secret: secret}); answer.GrantsHTTPS || m.askForKeys(s, addr) == nil {
			t.Errorf("the secret %q grants the permission", secret)
		}
	}
	s.joins(ordinary)

	permission := s.invite(Invitation{Role: joinclient.Operator, HTTPS: true})
	for range 2 { // The response may be lost.
		answer, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{Secret: permission})
		if !answer.GrantsHTTPS || answer.Role != joinclient.Envoy {
			t.Errorf("the machine is %s, with the permission: %t %s", answer.Role, answer.GrantsHTTPS, refusal)
		}
	}
	m.ask(s, joinclient.RenewPath, joinclient.Request{CSR: m.csr()})
	if err := m.askForKeys(s, addr); err != nil {
		t.Errorf("after a renewal, the machine gets %v", err)
	}
	if _, refusal := newMachine(t).join(s, permission); !strings.Contains(refusal, "was used") {
		t.Errorf("another machine uses the invitation, and gets %q", refusal)
	}
	m.ask(s, joinclient.RenewPath, joinclient.Request{Leaving: true})
	if m.askForKeys(s, addr) == nil {
		t.Error("a machine that has left gets the keys")
	}
}

func TestPermissionSurvivesAServerThatDropsIt(t *testing.T) {
	here, earlier := newStore(t, databasetest.New(t), 1), newStore(t, databasetest.New(t), 2)
	m := here.joins(t, "key", "edge")
	m.HTTPS = true
	m, err := here.Upsert(m)
	m.HTTPS = false
	_, mergeErr := earlier.Merge([]Machine{m})
	revoked, revokeErr := earlier.Revoke("key", "alice", nil)
	_, backErr := here.Merge([]Machine{revoked})
	if err := errors.Join(err, mergeErr, revokeErr, backErr); err != nil {
		t.Fatal(err)
	}
	if got := here.Roster().LastSiteKeysRevocation(); !got.Equal(revoked.RevokedAt) {
		t.Errorf("the last revocation of a machine with the keys is at %s, want %s", got, revoked.RevokedAt)
	}
}
