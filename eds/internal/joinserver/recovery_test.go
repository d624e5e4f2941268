package joinserver

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// syncWith makes s query other servers once.
func (s *server) syncWith(others ...*server) {
	f := keySyncer{Handler: s.Handler}
	for _, other := range others {
		f.knownAPIs = append(f.knownAPIs, other.at)
	}
	f.sync(s.Context(), time.Now())
}

// remember puts s in the state of a server that started knowing another one, and has failed to reach it.
func (s *server) remember(other *server) {
	s.RememberedServers = []string{s.at, other.at}
	s.prepareFirstSync()
	close(s.firstSync)
}

func TestServerThatMissedAManualRotationAdoptsItsResult(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	off := serve(t, databasetest.New(t), 2, s.Authority.Export())
	s.keyring.keys, off.keyring.keys = []string{"old", "by hand"}, []string{"old", "by hand"}
	s.syncWith(off)
	s.keyring.keys = []string{"by hand"}
	s.syncWith(off)
	s.wantKeys("by hand")
	off.syncWith(s)
	off.wantKeys("by hand")
}

func TestRemovedKeyDoesNotReturnWithAnotherServersRevocation(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	cutOff := serve(t, databasetest.New(t), 2, s.Authority.Export())
	s.syncWith()
	s.keyring.keys = []string{"by hand"}
	cutOff.revokeNewMachine()
	s.syncWith(cutOff)
	s.wantKeys("by hand", "new 1")
	cutOff.syncWith(s)
	cutOff.wantKeys("by hand", "new 1")
}

func TestServerWithoutItsDatabaseRenewsNoUnknownMachineUntilItHasSynced(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	good, _ := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	lost, key := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	desk, _ := s.joins(s.invite(Invitation{Role: joinclient.Operator}))
	s.revokes(key)
	db := databasetest.New(t)
	serve(t, db, 2, s.Authority.Export()).remember(s)
	empty, alsoEmpty := serve(t, db, 2, nil), serve(t, databasetest.New(t), 3, s.Authority.Export())
	alsoEmpty.remember(s)
	empty.syncWith(alsoEmpty)

	for _, m := range []*machine{good, desk, lost, lost} {
		if _, refusal := m.ask(empty, joinclient.RenewPath, joinclient.Request{}); !strings.Contains(refusal, "lost its database") {
			t.Errorf("before the sync, the answer is %q", refusal)
		}
	}
	empty.syncWith(s)
	if _, refusal := good.ask(empty, joinclient.RenewPath, joinclient.Request{}); refusal != "" {
		t.Errorf("after the sync, the good machine is refused: %s", refusal)
	}
	if response, refusal := lost.ask(empty, joinclient.RenewPath, joinclient.Request{}); refusal == "" {
		t.Errorf("after the sync, the revoked machine gets %+v", response.Keys)
	}
	if m := empty.Store.machine(key); m.Invitation == "" || !m.AdoptedAt.IsZero() {
		t.Errorf("the record made from the certificate has replaced the original: %+v", m)
	}
}

// sendsWrite returns the result of CheckOperator for a request with the certificate of m.
func (m *machine) sendsWrite(s *server) error {
	m.Helper()
	cert, err := x509.ParseCertificate(m.cert)
	if err != nil {
		m.Fatal(err)
	}
	chain := []*x509.Certificate{cert}
	return s.CheckOperator(&http.Request{
		TLS: &tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}},
	})
}

func TestServerWithoutItsDatabaseTrustsNoOperatorUntilItHasSynced(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	good, _ := s.joins(s.invite(Invitation{Role: joinclient.Operator}))
	revoked, key := s.joins(s.invite(Invitation{Role: joinclient.Operator}))
	web, _ := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	s.revokes(key)
	empty := serve(t, databasetest.New(t), 2, s.Authority.Export())
	empty.remember(s)
	revoked.ask(empty, joinclient.RenewPath, joinclient.Request{}) // The server makes a record from the certificate.

	for _, m := range []*machine{good, revoked} {
		if err := m.sendsWrite(empty); err == nil || !strings.Contains(err.Error(), "lost its database") {
			t.Errorf("before the sync, an operator's write gets the error %v", err)
		}
	}
	if err := web.sendsWrite(empty); err != nil {
		t.Errorf("before the sync, an application cannot register: %v", err)
	}
	empty.syncWith(s)
	if err := good.sendsWrite(empty); err != nil {
		t.Errorf("after the sync, the good operator is refused: %v", err)
	}
	if revoked.sendsWrite(empty) == nil {
		t.Error("after the sync, the revoked operator may write")
	}
}

func TestMachineIsListedWithTheCertificateThatItPresents(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	m, key := s.joins(s.invite(Invitation{Role: joinclient.Operator}))
	restored := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m.ask(restored, joinclient.JoinPath, joinclient.Request{}) // Any request but a renewal will do.
	restored.RecordContacts()
	listed := restored.Store.machine(key)
	if listed.Role != joinclient.Operator || listed.AdoptedAt.IsZero() {
		t.Fatalf("after its first request, the record is %+v", listed)
	}

	listed.CertExpiry = listed.CertExpiry.Add(30 * day) // A server has issued a certificate that the machine did not save.
	if _, err := restored.Store.Upsert(listed); err != nil {
		t.Fatal(err)
	}
	m.ask(restored, joinclient.RenewPath, joinclient.Request{Addresses: []string{"10.0.0.9", "nonsense"}})
	if got := restored.Store.machine(key); !got.UsableUntil().Equal(listed.PresentedExpiry) || len(got.Addresses) != 1 {
		t.Errorf("after a renewal with the old certificate, the record is %+v", got)
	}
}

func TestLeavingIsRecordedAndRevokesNothing(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	m, key := s.joins(s.invite(Invitation{Role: joinclient.Upstream}))
	response, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{Leaving: true})
	if got := s.Store.machine(key); refusal != "" || response.Keys != nil || got.LeftAt.IsZero() || got.IsRevoked() {
		t.Errorf("the answer is %+v %s, and the record is %+v", response, refusal, got)
	}
	response, refusal = m.ask(s, joinclient.RenewPath, joinclient.Request{})
	if refusal != "" || !slices.Equal(response.Keys.Keys, []string{"old"}) || !s.Store.machine(key).LeftAt.IsZero() {
		t.Errorf("a copy of its files gets %+v %s, and the record is %+v", response, refusal, s.Store.machine(key))
	}
}

func TestNewServerDoesNotMistakeMachinesForTheRevokedOnesThatTheyReplaced(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	now, serverAddr, webAddr := time.Now(), netip.MustParseAddrPort(s.at).Addr(), netip.MustParseAddr("10.0.0.8")
	for _, m := range []Machine{
		{Key: "old server", Name: "eds-1", Role: EDS, Address: serverAddr},
		{Key: "new server", Name: "eds-2", Role: EDS, Address: serverAddr},
		{Key: "old web", Name: "web", Role: joinclient.Upstream, Address: netip.MustParseAddr("10.0.0.7")},
		{Key: "new web", Name: "web", Role: joinclient.Upstream, Address: webAddr},
	} {
		m.JoinedAt, m.CertExpiry = now, now.Add(day)
		if _, err := s.Store.Upsert(m); err != nil {
			t.Fatal(err)
		}
	}
	s.revokes("old server")
	s.revokes("old web")

	added := serve(t, databasetest.New(t), 2, s.Authority.Export())
	added.syncWith(s)
	added.wantKeys(s.keyring.keys...)
	s.syncWith(added)
	if s.IsRetired() {
		t.Error("the first server has stopped accepting connections")
	}
	later := now.Add(time.Minute)
	if added.Store.Roster().IsFromRevoked(later, Registration{By: "web", Endpoint: webAddr, Started: later}) {
		t.Error("the new machine's endpoint is attributed to the revoked one")
	}
}

func TestKeyThatARestoredServerGaveToARevokedMachineIsReplaced(t *testing.T) {
	peer := serve(t, databasetest.New(t), 1, nil)
	restored := serve(t, databasetest.New(t), 2, peer.Authority.Export())
	restored.keyring.keys, restored.keyring.made = []string{"restored"}, 10
	lost, key := peer.joins(peer.invite(Invitation{Role: joinclient.Upstream}))
	restored.mergeFrom(peer)
	peer.revokes(key)
	rotator, _ := newRotator(peer)
	rotator.advance(t.Context())
	peer.wantKeys("new 1")

	if err := restored.Store.advanceKeysVersion(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	if _, refusal := lost.ask(restored, joinclient.RenewPath, joinclient.Request{}); refusal != "" {
		t.Fatal(refusal)
	}
	restored.syncWith(peer) // The peer has come back.
	rotator, _ = newRotator(restored)
	rotator.needsKeySince = time.Now().Add(-newKeyTimeout)
	rotator.advance(t.Context())
	rotator.advance(t.Context())
	restored.wantKeys("new 11")
}
