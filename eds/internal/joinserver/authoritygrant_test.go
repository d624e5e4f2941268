package joinserver

import (
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestNoRoleGetsTheCAKeyAtRenewal(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	for _, role := range joinclient.Roles {
		m := newMachine(t)
		joined, refusal := m.join(s, s.invite(Invitation{Role: role}))
		if refusal != "" || (joined.Authority != nil) != (role == EDS) {
			t.Fatalf("%s joins: CA's key %t, refusal %q", role, joined.Authority != nil, refusal)
		}
		if isMarked := m.isMarked(); isMarked != (role == EDS) {
			t.Errorf("%s: the certificate is marked: %t", role, isMarked)
		}
		m.removeMark(s)
		for _, keepsAuthority := range []bool{false, true} {
			r, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{KeepsAuthority: keepsAuthority})
			wantRefusal := role == EDS && !keepsAuthority
			if r.Authority != nil || strings.HasPrefix(refusal, "403") != wantRefusal {
				t.Errorf("%s renews with KeepsAuthority %t: CA's key %t, refusal %q", role, keepsAuthority, r.Authority != nil, refusal)
			}
		}
	}
}

func TestUnmarkedCertificateIsReplacedAtItsFirstRenewal(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	m := newMachine(t)
	m.join(s, s.invite(Invitation{Role: joinclient.EDS}))
	m.removeMark(s)
	for _, step := range []struct {
		name     string
		csr      string
		wantCert bool
	}{
		{"the first renewal", "", true},
		{"the next renewal", "", false},
		{"the renewal of the certificate", m.csr(), true},
	} {
		r, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{KeepsAuthority: true, CSR: step.csr})
		if refusal != "" || r.Authority != nil || (r.Certificate != "") != step.wantCert {
			t.Errorf("%s: CA's key %t, certificate %t, refusal %q", step.name, r.Authority != nil, r.Certificate != "", refusal)
		}
		if !m.isMarked() {
			t.Errorf("after %s, the certificate is not marked", step.name)
		}
	}
}

func (m *machine) certificate() *x509.Certificate {
	m.Helper()
	cert, err := x509.ParseCertificate(m.cert)
	if err != nil {
		m.Fatal(err)
	}
	return cert
}

func (m *machine) isMarked() bool {
	return slices.Contains(m.certificate().Subject.OrganizationalUnit, keepsAuthorityUnit)
}

// removeMark gives m a certificate like the one in a machine directory of 0.2.0.
func (m *machine) removeMark(s *server) {
	m.Helper()
	cert := m.certificate()
	chain, _, err := s.Authority.Sign(certs.Leaf{Name: cert.Subject.CommonName, ID: cert.URIs[0].String()}, &m.key.PublicKey)
	if err != nil {
		m.Fatal(err)
	}
	block, _ := pem.Decode(chain)
	m.cert = block.Bytes
}

func TestInvitationsMatchTheServerCertificateWhenTheSuccessorTakesOver(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		a, err := OpenAuthority(db, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(caLifetime - caRenewBefore + day)
		if err := a.Renew(time.Now()); err != nil {
			t.Fatal(err)
		}
		_, takeover := a.Succession(time.Now())
		for _, step := range []struct{ sinceTakeover, wantTTL time.Duration }{
			{-40 * day, maxInvitationTTL}, {-time.Hour, time.Hour}, {time.Second, maxInvitationTTL},
		} {
			time.Sleep(time.Until(takeover.Add(step.sinceTakeover)))
			cert, _, err := a.serverCredentials()
			if err != nil {
				t.Fatal(err)
			}
			pinned := x509.NewCertPool()
			pinned.AddCert(a.signerCertificate())
			if _, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: pinned}); err != nil {
				t.Errorf("%s after the takeover, an invitation pins the wrong CA: %v", step.sinceTakeover, err)
			}
			if ttl := a.limitInvitationTTL(time.Now(), maxInvitationTTL); ttl != step.wantTTL {
				t.Errorf("%s after the takeover, an invitation lasts %s, want %s", step.sinceTakeover, ttl, step.wantTTL)
			}
		}
	})
}
