package joinserver

import (
	"crypto/x509"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func TestUpgradedMachineCannotFetchTheCAKeyAtAnyServer(t *testing.T) {
	s := serve(t, databasetest.New(t), 1, nil)
	other := serve(t, databasetest.New(t), 2, s.Authority.Export())
	m := newMachine(t)
	m.join(s, s.invite(Invitation{Role: joinclient.EDS}))
	if r, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{}); r.Authority == nil {
		t.Fatalf("a machine of an earlier release would delete its copy of the CA's key: %s", refusal)
	}
	for _, step := range []struct {
		name     string
		csr      string
		wantCert bool
	}{
		{"the first renewal after the upgrade", "", true},
		{"the next renewal", "", false},
		{"the renewal of the certificate", m.csr(), true},
	} {
		r, refusal := m.ask(s, joinclient.RenewPath, joinclient.Request{KeepsAuthority: true, CSR: step.csr})
		if refusal != "" || r.Authority != nil || (r.Certificate != "") != step.wantCert {
			t.Errorf("%s: CA's key %t, certificate %t, refusal %q", step.name, r.Authority != nil, r.Certificate != "", refusal)
		}
		for _, at := range []*server{s, other} {
			if _, refusal := m.ask(at, joinclient.RenewPath, joinclient.Request{}); !strings.HasPrefix(refusal, "403") {
				t.Errorf("after %s, a request in the earlier format gets %q, want status 403", step.name, refusal)
			}
		}
	}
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
