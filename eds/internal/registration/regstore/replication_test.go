package regstore

import (
	"context"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// withTwoStores runs f in virtual time with two servers that reach each other. send has the second one hear what was made at the
// first since, and the first one hear what that one says.
func withTwoStores(t *testing.T, f func(t *testing.T, a, b *Store, send func())) {
	t.Helper()
	one, two := databasetest.New(t), databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		a, b := open(t, one, 1), open(t, two, 2)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		for _, s := range []*Store{a, b} {
			s.SetLiveServers(map[uuid.UUID]bool{{1}: true, {2}: true})
			running.Go(func() { s.Run(ctx) })
		}
		f(t, a, b, func() {
			t.Helper()
			for _, way := range [][2]*Store{{a, b}, {b, a}, {a, b}} {
				if _, err := way[1].Merge(way[0].DrainOutbox()); err != nil {
					t.Fatal(err)
				}
			}
		})
	})
}

// at is c for another port.
func (c Request) at(port uint16) Request {
	c.Member.Endpoint.Addr = netip.AddrPortFrom(addr.Addr(), port)
	return c
}

func TestServerThatIsFullOfEndedOnesHearsOfNewPrograms(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		a.opts.MaxActive, b.opts.MaxActive = 20, 20
		for port := range uint16(200) {
			c := newRequest("shop", "alice", "").at(10_000 + port)
			id := put(t, a, c)
			send()
			if stands, _ := b.Status(probe.Key{ID: id, Addr: c.Member.Endpoint.Addr}); !stands {
				t.Fatalf("after %d others it is unknown at the other server", port)
			}
			if _, _, err := a.Deregister("shop", c.Member.Endpoint.Addr, "alice"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if send(); a.Digest() != b.Digest() {
			t.Error("they have forgotten different ones")
		}
	})
}

func TestNameStaysWithTheProgramThatHasMoved(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		put(t, s, leasedRequest("alice"))
		moved := put(t, s, leasedRequest("alice").at(9001))
		if _, _, err := s.Deregister("shop", addr, "alice"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(MaxDrainTime + time.Minute) // the other one is taken from clients
		if r, _, known := s.Find("shop-1"); !known || r.ID != moved {
			t.Errorf("its name is of %+v", r)
		}
	})
}

func TestProgramsComeLessOftenWhereThereAreManyAndOnceAMinuteAtLeast(t *testing.T) {
	for many, want := range map[int]time.Duration{0: 10 * time.Second, 3000: 30 * time.Second, DefaultMaxActive: time.Minute} {
		s := Store{activeDirect: many}
		if terms := s.LeaseTerms(); terms.RenewEvery != want || terms.TTL != 3*want {
			t.Errorf("%d programs are to come again after %+v, want %s", many, terms, want)
		}
	}
}

func TestProgramHasTheTimeThatItWasGiven(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		const many = 3000
		for port := range uint16(many) {
			put(t, s, newRequest("batch", "alice", "").at(10_000+port))
		}
		_, terms, err := s.Put(newRequest("shop", "alice", ""))
		if err != nil || terms.TTL <= s.LeaseTerms().TTL/2 {
			t.Fatal(terms, err)
		}
		for port := range uint16(many) { // they end, and those that are left may come more often
			if _, _, err := s.Deregister("batch", newRequest("", "", "").at(10_000+port).Member.Endpoint.Addr, "alice"); err != nil {
				t.Fatal(err)
			}
		}
		if soon := s.LeaseTerms().TTL; terms.TTL < 2*soon {
			t.Fatalf("it has %s, and others %s", terms.TTL, soon)
		}
		state := func() State {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.entries.Get(addr).State
		}
		time.Sleep(terms.TTL - 2*time.Second)
		if got := state(); got != Renewed {
			t.Errorf("it is %q before its time", got)
		}
		time.Sleep(5 * time.Second)
		if got := state(); got != Overdue {
			t.Errorf("it is %q after its time", got)
		}
	})
}

// A server that does not reach the one that a program speaks to says that the program is late.
func TestServerThatHearsAProgramContradictsOneThatDoesNot(t *testing.T) {
	for _, held := range []bool{false, true} {
		withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
			id, terms, err := a.Put(newRequest("shop", "alice", ""))
			if err != nil {
				t.Fatal(err)
			}
			if send(); held {
				put(t, b, newRequest("shop", "alice", "")) // another of its processes has come here, and is gone
				defer a.Hold(probe.Key{ID: id, Addr: addr})()
			}
			send()
			b.SetLiveServers(map[uuid.UUID]bool{{2}: true})
			for range 5 {
				time.Sleep(terms.RenewEvery)
				if !held {
					put(t, a, newRequest("shop", "alice", ""))
				}
			}
			if onlyMember(t, b).Liveness != fleet.Dead {
				t.Error("a server that hears nothing does not say that it is late")
			}
			b.SetLiveServers(map[uuid.UUID]bool{{1}: true, {2}: true})
			if send(); onlyMember(t, a).Liveness != fleet.Alive || onlyMember(t, b).Liveness != fleet.Alive {
				t.Errorf("held %v: it is %s here and %s there, though it comes in time", held, onlyMember(t, a).Liveness, onlyMember(t, b).Liveness)
			}
		})
	}
}

// Two processes of a program keep a request open at a server each, of which one dies.
func TestHeldProgramIsNotLateForAThirdServer(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		id := put(t, a, newRequest("shop", "alice", ""))
		defer a.Hold(probe.Key{ID: id, Addr: addr})()
		send()
		r := a.entries.Get(addr).Registration
		r.Stamp = a.clock.Next(time.Now())
		r.Stamp.Server = uuid.UUID{3} // hears the other process, and dies
		for _, s := range []*Store{a, b} {
			if _, err := s.Merge([]Registration{r}); err != nil {
				t.Fatal(err)
			}
		}
		for range 10 {
			time.Sleep(10 * time.Second)
			if send(); onlyMember(t, b).Liveness != fleet.Alive {
				t.Fatal("it is late for the server to which it does not speak")
			}
		}
	})
}

// What replaces a program whose port refuses may register at either server.
func TestRefusedAddressYieldsAtEachServer(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		first := leasedRequest("alice")
		first.TTL = Unlimited
		id := put(t, a, first)
		send()
		for _, s := range []*Store{a, b} {
			s.Observe(probe.Key{ID: id, Addr: addr}, AnyRevision, PortRefused)
		}
		time.Sleep(time.Minute)
		put(t, b, leasedRequest("bob"))
		if send(); onlyMember(t, a).Registered.By != "bob" {
			t.Errorf("it is registered by %s", onlyMember(t, a).Registered.By)
		}
	})
}

func TestProgramOfAnotherServerIsNotReplacedForAnOutageOfBefore(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		id := put(t, a, leasedRequest("alice"))
		send()
		b.Observe(probe.Key{ID: id, Addr: addr}, AnyRevision, PortRefused)
		for range 4 {
			time.Sleep(5 * time.Second)
			put(t, a, leasedRequest("alice"))
		}
		if _, _, err := b.Put(leasedRequest("bob")); err == nil {
			t.Error("another one has its address")
		}
	})
}

func TestEndOfARefusedProgramIsKnown(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		key := probe.Key{ID: put(t, s, newRequest("shop", "alice", "start-1")), Addr: addr}
		s.Observe(key, AnyRevision, PortRefused) // it has closed its port before it says that it leaves
		if _, _, err := s.Deregister("shop", addr, "alice"); err != nil || onlyMember(t, s).Endpoint.Health != fleet.Draining {
			t.Errorf("after its end it is %+v, %v", onlyMember(t, s), err)
		}
		if _, _, err := s.Put(newRequest("shop", "alice", "start-1")); err == nil {
			t.Error("a renewal under way brings it back")
		}
	})
}

// The two requests reach a server each, before either has heard of the other one.
func TestRenewalAtAnotherServerDoesNotUndoTheEndOfAnInstance(t *testing.T) {
	for instance, want := range map[string]fleet.Health{"start-1": fleet.Draining, "": fleet.Healthy} { // without one it may be a restart
		withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
			put(t, a, newRequest("shop", "alice", instance))
			send()
			if _, _, err := a.Deregister("shop", addr, "alice"); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
			put(t, b, newRequest("shop", "alice", instance))
			if send(); onlyMember(t, a).Endpoint.Health != want || onlyMember(t, b).Endpoint.Health != want || a.Digest() != b.Digest() {
				t.Errorf("instance %q is %s here and %s there, want %s", instance, onlyMember(t, a).Endpoint.Health, onlyMember(t, b).Endpoint.Health, want)
			}
		})
	}
}

func TestAllServersKnowWhenALateProgramCameLast(t *testing.T) {
	withTwoStores(t, func(t *testing.T, a, b *Store, send func()) {
		key := probe.Key{ID: put(t, a, newRequest("shop", "alice", "")), Addr: addr}
		time.Sleep(10 * time.Second)
		put(t, a, newRequest("shop", "alice", ""))
		last := time.Now()
		time.Sleep(5 * time.Minute)
		send()
		for _, s := range []*Store{a, b} {
			if r, _ := s.Renewal(key); !r.Overdue || !r.At.Equal(last) {
				t.Errorf("it came at %s, and is shown as %+v", last, r)
			}
			if _, late, longest := s.countOverdue(time.Now()); late != 1 || longest[registrar{"shop", "alice"}] != 5*time.Minute {
				t.Errorf("metrics have %d late ones: %v", late, longest)
			}
		}
		put(t, b, newRequest("shop", "alice", ""))
		send()
		here, _ := a.Renewal(key)
		if there, _ := b.Renewal(key); !here.At.IsZero() || !there.At.Equal(time.Now()) {
			t.Errorf("it has come to the other server, which shows %+v, and the first one %+v", there, here)
		}
	})
}

func TestWhoTakesARefusedAddressOwnsIt(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		s.Observe(probe.Key{ID: put(t, s, leasedRequest("alice")), Addr: addr}, AnyRevision, PortRefused)
		put(t, s, leasedRequest("bob"))
		if by := onlyMember(t, s).Registered.By; by != "bob" {
			t.Errorf("it is registered by %s", by)
		}
	})
}
