package joinserver

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

func upsertMachineAt(t *testing.T, s *Store, key, name string, addr netip.Addr) {
	t.Helper()
	m := Machine{Key: key, Name: name, Role: joinclient.Envoy, Address: addr, CertExpiry: time.Now().Add(time.Hour)}
	if _, err := s.Upsert(m); err != nil {
		t.Error(err)
	}
}

func TestNameAtAnAddressIsKnownOnlyWhileOneValidMachineHasIt(t *testing.T) {
	db := databasetest.New(t)
	s := newStore(t, db, 1)
	first, second := netip.MustParseAddr("10.0.0.7"), netip.MustParseAddr("10.0.0.8")
	expect := func(when, atFirst, atSecond string) {
		t.Helper()
		if a, b := s.NameAt(first), s.NameAt(second); a != atFirst || b != atSecond {
			t.Errorf("%s, the names are %q and %q, want %q and %q", when, a, b, atFirst, atSecond)
		}
	}
	upsertMachineAt(t, s, "a", "web-1", first)
	expect("after a join", "web-1", "")
	upsertMachineAt(t, s, "b", "web-2", first)
	expect("while two machines share an address", "", "")
	upsertMachineAt(t, s, "b", "web-2", second)
	expect("after one has moved", "web-1", "web-2")
	if _, err := s.Revoke("a", "alice", nil); err != nil {
		t.Fatal(err)
	}
	expect("after a revocation", "", "web-2")
	s = newStore(t, db, 1)
	expect("after a restart", "", "web-2")

	left := s.machine("b")
	left.LeftAt = time.Now()
	if _, err := s.Upsert(left); err != nil {
		t.Fatal(err)
	}
	if err := s.PurgeExpired(time.Now().Add(2 * machineRetention)); err != nil {
		t.Fatal(err)
	}
	expect("after a purge", "", "")
}

func TestNameAtAnAddressDoesNotWaitForTheDisk(t *testing.T) {
	d := &disk{Transactor: databasetest.New(t)}
	s, addr := newStore(t, d, 1), netip.MustParseAddr("10.0.0.7")
	upsertMachineAt(t, s, "a", "web-1", addr)

	d.slow, d.busy = make(chan struct{}), make(chan struct{})
	var running sync.WaitGroup
	defer running.Wait()
	defer close(d.slow)
	running.Go(func() { upsertMachineAt(t, s, "b", "web-2", addr.Next()) })
	<-d.busy
	found := make(chan string, 1)
	running.Go(func() { found <- s.NameAt(addr) })
	select {
	case name := <-found:
		if name != "web-1" {
			t.Errorf("the name is %q, want web-1", name)
		}
	case <-time.After(time.Minute):
		t.Error("NameAt is waiting for a write to the disk")
	}
}
