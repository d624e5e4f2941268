package joinserver

import (
	"bytes"
	"crypto/x509"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

func openAuthority(t *testing.T, given []byte) *Authority {
	t.Helper()
	a, err := OpenAuthority(databasetest.New(t), given, []string{"10.0.0.5"})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestMachineWhoseClockIsBehindTrustsANewFleet(t *testing.T) {
	own, roots, err := openAuthority(t, nil).serverCredentials()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := own.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "10.0.0.5", CurrentTime: time.Now().Add(-20 * time.Hour)}); err != nil {
		t.Errorf("20 hours ago: %v", err)
	}
}

// The clock of a machine without a battery begins in the past, and is then set.
func TestCertificatesFromBeforeTheClockWasSetAreReplaced(t *testing.T) {
	a := openAuthority(t, nil)
	a.serverLeaf.Validity = -time.Hour
	if _, _, err := a.serverCredentials(); err != nil {
		t.Fatal(err)
	}
	a.serverLeaf.Validity = leafLifetime
	if own, _, err := a.serverCredentials(); err != nil || time.Now().After(own.Leaf.NotAfter) {
		t.Errorf("the server shows a certificate that has ended, %v", err)
	}

	ended, err := certs.NewCA("ended", -time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	a.cas = []*certs.CA{ended}
	if err := a.Renew(time.Now()); err != nil || time.Now().After(a.signerCertificate().NotAfter) {
		t.Errorf("a CA signs that has ended, %v", err)
	}
	if err := a.Renew(time.Now().Add(2 * caLifetime)); err != nil || len(a.cas) == 0 {
		t.Errorf("after all CAs have ended there are %d, %v", len(a.cas), err)
	}
}

func TestDatabaseOfAnotherFleetIsNotMixedIn(t *testing.T) {
	db, another := databasetest.New(t), openAuthority(t, nil)
	a, err := OpenAuthority(db, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := OpenAuthority(db, another.Export(), nil); !errors.Is(err, ErrOtherFleet) {
		t.Errorf("the machine has joined another fleet: %v", err)
	}
	if again, err := OpenAuthority(db, a.Export(), nil); err != nil || !bytes.Equal(again.PEM(), a.PEM()) {
		t.Errorf("the machine is in the same fleet: %v", err)
	}
}

func TestAuthorityLastsAndIsReplacedBeforeItsEnd(t *testing.T) {
	db := databasetest.New(t)
	a, err := OpenAuthority(db, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	again, err := OpenAuthority(db, nil, nil)
	if err != nil || !bytes.Equal(a.PEM(), again.PEM()) || !again.SigningKey().Equal(a.SigningKey()) {
		t.Errorf("after a restart the CA is another one, %v", err)
	}
	first := a.signerCertificate()
	if err := a.Renew(time.Now()); err != nil || len(a.cas) != 1 {
		t.Errorf("%d CAs, %v", len(a.cas), err)
	}
	later := time.Now().Add(caLifetime - caRenewBefore + day)
	if err := a.Renew(later); err != nil || len(a.cas) != 2 {
		t.Fatalf("a year before its end there are %d CAs, %v", len(a.cas), err)
	}
	if !a.signer(time.Now()).Certificate().Equal(first) {
		t.Error("the new CA signs before machines know it")
	}
	if !a.signer(time.Now().Add(leafLifetime + day)).Certificate().Equal(a.cas[1].Certificate()) {
		t.Error("the new CA does not sign once all have renewed")
	}
}

func TestEndOfTheCAIsKnownFromAYearBeforeUntilItsSuccessorSigns(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		a, err := OpenAuthority(db, nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		first := a.signerCertificate()
		for _, step := range []struct {
			after time.Duration
			ends  bool
		}{{caLifetime - caRenewBefore - day, false}, {2 * day, true}, {leafLifetime - day, true}, {2 * day, false}} {
			time.Sleep(step.after)
			err := a.Renew(time.Now())
			ends, next := a.Succession(time.Now())
			if err != nil || ends.Equal(first.NotAfter) != step.ends || next.After(time.Now()) != step.ends || (!step.ends && !ends.IsZero()) {
				t.Errorf("on %s: it ends %s, the next one signs %s, %v", time.Now(), ends, next, err)
			}
		}
	})
}
