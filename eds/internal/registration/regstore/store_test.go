package regstore

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/database"
	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

var addr = netip.MustParseAddrPort("10.0.0.7:9000")

// newRequest is what a program at addr sends.
func newRequest(service, by, instance string) Request {
	return Request{
		Member: fleet.Member{Service: service, Endpoint: fleet.Endpoint{Addr: addr, Weight: 1}, Probe: fleet.Probe{Kind: fleet.ProbeTCP}},
		By:     fleet.Registered{By: by}, Instance: instance,
	}
}

// Deregister is like End for a request without an instance. It reports false if the service has no registration at
// addr.
func (s *Store) Deregister(service string, addr netip.AddrPort, actor string) (prev Registration, known bool, err error) {
	prev, outcome, err := s.End(Deregistration{Service: service, Addr: addr, Actor: actor})
	return prev, outcome != NotRegistered, err
}

func open(t *testing.T, db database.Transactor, self byte) *Store {
	t.Helper()
	s, err := New(Options{Self: uuid.UUID{self}, DB: db, ListEndedFor: time.Hour, Unreadable: func(string) { t.Error("a record cannot be read") }, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// withStore runs f in virtual time with a server that has run for a moment.
func withStore(t *testing.T, f func(t *testing.T, s *Store)) {
	t.Helper()
	withStoreOn(t, databasetest.New(t), f)
}

// withStoreOn is play with the disk given.
func withStoreOn(t *testing.T, db database.Transactor, f func(t *testing.T, s *Store)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := open(t, db, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		defer running.Wait()
		defer cancel()
		f(t, s)
	})
}

func put(t *testing.T, s *Store, c Request) uuid.UUID {
	t.Helper()
	id, _, err := s.Put(c)
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// onlyMember is the one member that s has.
func onlyMember(t *testing.T, s *Store) *fleet.Member {
	t.Helper()
	all := s.Members()
	if len(all) != 1 {
		t.Fatalf("%d members, want one", len(all))
	}
	return all[0]
}

func TestTheSameRequestRegistersRenewsAndChanges(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		id := put(t, s, newRequest("shop", "alice", ""))
		s.DrainOutbox()
		before := onlyMember(t, s)
		if before.ID != id || before.Service != "shop" || before.Liveness != fleet.Alive || before.Registered.By != "alice" || !before.Probe.OnBehalf {
			t.Fatalf("registered as %+v", before)
		}
		time.Sleep(5 * time.Second)
		if put(t, s, newRequest("shop", "alice", "")) != id || onlyMember(t, s) != before {
			t.Error("a renewal changes what is known of an endpoint")
		}
		if made := s.DrainOutbox(); len(made) > 0 {
			t.Errorf("other servers are sent %+v, of which they know", made)
		}
		c := newRequest("shop", "alice", "")
		c.Member.Endpoint.Weight = 5
		if put(t, s, c) != id || onlyMember(t, s).Endpoint.Weight != 5 || !onlyMember(t, s).Started.Equal(before.Started) {
			t.Errorf("after a change it is %+v", onlyMember(t, s))
		}
	})
}

func TestSilenceMakesARegistrationLateAndNoMore(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		id, terms, err := s.Put(newRequest("shop", "alice", ""))
		if err != nil || terms.RenewEvery < time.Second || terms.TTL < 2*terms.RenewEvery {
			t.Fatalf("terms are %+v, %v", terms, err)
		}
		time.Sleep(terms.TTL - time.Second)
		if onlyMember(t, s).Liveness != fleet.Alive {
			t.Error("it is late before its time")
		}
		time.Sleep(3 * time.Second)
		if m := onlyMember(t, s); m.Liveness != fleet.Dead || m.ID != id {
			t.Errorf("after %s without a request it is %+v", terms.TTL, m)
		}
		if put(t, s, newRequest("shop", "alice", "")) != id || onlyMember(t, s).Liveness != fleet.Alive {
			t.Error("a late renewal makes another process of it")
		}
	})
}

func TestAnAddressBelongsToWhoRenewsIt(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		_, terms, _ := s.Put(newRequest("shop", "alice", ""))
		var taken TakenError
		if _, _, err := s.Put(newRequest("cart", "bob", "")); !errors.As(err, &taken) || taken.By != "alice" {
			t.Errorf("another one may register it: %v", err)
		}
		if _, _, err := s.Deregister("shop", addr, "bob"); !errors.As(err, &taken) {
			t.Errorf("another one may end it: %v", err)
		}
		time.Sleep(terms.TTL + 3*time.Second)
		if put(t, s, newRequest("cart", "bob", "")); onlyMember(t, s).Service != "cart" {
			t.Error("what is late does not yield")
		}
		if _, known, err := s.Deregister("cart", addr, ""); !known || err != nil {
			t.Errorf("an operator may not end it: %v", err)
		}
	})
}

func TestARenewalUnderWayDoesNotUndoTheEnd(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		first := put(t, s, newRequest("shop", "alice", "start-1"))
		if _, _, err := s.Deregister("shop", addr, "alice"); err != nil || onlyMember(t, s).Endpoint.Health != fleet.Draining {
			t.Fatalf("after its end it is %+v, %v", onlyMember(t, s), err)
		}
		if _, _, err := s.Put(newRequest("shop", "alice", "start-1")); !errors.Is(err, ErrEnded) {
			t.Errorf("the instance that has ended is back: %v", err)
		}
		if put(t, s, newRequest("shop", "alice", "start-2")) == first {
			t.Error("a restart is taken for the same process")
		}
	})
}

func TestAfterARefusalAnotherRequestBringsItBack(t *testing.T) {
	for _, instance := range []string{"", "start-1"} {
		withStore(t, func(t *testing.T, s *Store) {
			id := put(t, s, newRequest("shop", "alice", instance))
			s.Observe(probe.Key{ID: uuid.New(), Addr: addr}, AnyRevision, PortRefused) // of an earlier process
			if onlyMember(t, s).Liveness != fleet.Alive {
				t.Error("the refusal of another process counts")
			}
			s.Observe(probe.Key{ID: id, Addr: addr}, AnyRevision, PortRefused)
			if onlyMember(t, s).Liveness != fleet.Dead {
				t.Error("it stands after its port has refused")
			}
			if put(t, s, newRequest("shop", "alice", instance)) == id || onlyMember(t, s).Liveness != fleet.Alive {
				t.Error("another request does not register another process")
			}
		})
	}
}

func TestARestartLosesNoRegistration(t *testing.T) {
	db := databasetest.New(t)
	synctest.Test(t, func(t *testing.T) {
		s := open(t, db, 1)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })
		id, terms, _ := s.Put(newRequest("shop", "alice", "start-1"))
		cancel()
		running.Wait()
		time.Sleep(time.Hour) // it was away
		again := open(t, db, 2)
		ctx, cancel = context.WithCancel(t.Context())
		defer running.Wait()
		defer cancel()
		running.Go(func() { again.Run(ctx) })
		if m := onlyMember(t, again); m.ID != id || m.Liveness != fleet.Alive {
			t.Fatalf("after a restart it is %+v", m)
		}
		time.Sleep(terms.TTL - time.Second)
		if onlyMember(t, again).Liveness != fleet.Alive {
			t.Error("its program has no full term to come again")
		}
		time.Sleep(3 * time.Second)
		if onlyMember(t, again).Liveness != fleet.Dead {
			t.Error("nobody renews it, and it is not late")
		}
	})
}

// The server that hears a program keeps the time; once that server is gone, the program has a full term to find another one.
func TestAnotherServerTakesOverWhenTheOneThatHearsAProgramIsGone(t *testing.T) {
	dbs := []*bbolt.DB{databasetest.New(t), databasetest.New(t)}
	synctest.Test(t, func(t *testing.T) {
		a, b := open(t, dbs[0], 1), open(t, dbs[1], 2)
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer cancel()
		running.Go(func() { b.Run(ctx) })
		_, terms, _ := a.Put(newRequest("shop", "alice", ""))
		b.SetLiveServers(map[uuid.UUID]bool{{1}: true, {2}: true})
		if _, err := b.Merge(a.DrainOutbox()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * terms.TTL)
		if onlyMember(t, b).Liveness != fleet.Alive {
			t.Error("a server that does not hear the program says that it is late")
		}
		b.SetLiveServers(map[uuid.UUID]bool{{2}: true})
		time.Sleep(terms.TTL - 2*time.Second)
		if onlyMember(t, b).Liveness != fleet.Alive {
			t.Error("the program has no full term to find another server")
		}
		time.Sleep(4 * time.Second)
		if onlyMember(t, b).Liveness != fleet.Dead {
			t.Error("nobody hears the program, and it is not late")
		}
	})
}

// Whatever happens at which server, and in whatever order they hear of it: in the end all have the same.
func TestServersAgree(t *testing.T) {
	dbs := []*bbolt.DB{databasetest.New(t), databasetest.New(t), databasetest.New(t)}
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(1, 2))
		var servers []*Store
		for i, db := range dbs {
			servers = append(servers, open(t, db, byte(i+1)))
		}
		var sent []Registration
		for range 2000 {
			s := servers[r.IntN(len(servers))]
			c := newRequest([]string{"shop", "cart"}[r.IntN(2)], []string{"alice", "bob"}[r.IntN(2)], []string{"", "x", "y"}[r.IntN(3)])
			c.Member.Endpoint.Addr = netip.AddrPortFrom(addr.Addr(), uint16(9000+r.IntN(5)))
			switch r.IntN(5) {
			case 0:
				_, _, _ = s.Deregister(c.Member.Service, c.Member.Endpoint.Addr, "")
			case 1:
				for _, m := range s.Members() {
					s.Observe(probe.KeyOf(m), AnyRevision, PortRefused)
					break
				}
			default:
				_, _, _ = s.Put(c)
			}
			sent = append(sent, s.DrainOutbox()...)
			if len(sent) > 0 && r.IntN(2) == 0 {
				if _, err := servers[r.IntN(len(servers))].Merge(sent[r.IntN(len(sent)):][:1]); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(time.Duration(r.IntN(3)) * time.Millisecond)
		}
		for round, known := 0, 0; known < len(sent); round++ { // a server may contradict what it hears
			if known = len(sent); round > 3 {
				t.Fatal("the servers contradict each other without end")
			}
			for _, s := range servers {
				r.Shuffle(len(sent), func(i, j int) { sent[i], sent[j] = sent[j], sent[i] })
				if _, err := s.Merge(sent); err != nil {
					t.Fatal(err)
				}
				sent = append(sent, s.DrainOutbox()...)
			}
		}
		for _, s := range servers[1:] {
			if s.Digest() != servers[0].Digest() {
				t.Error("two servers have other checksums")
			}
			for i, m := range s.Members() {
				if !m.Equal(servers[0].Members()[i]) {
					t.Errorf("one has %+v, another %+v", m, servers[0].Members()[i])
				}
			}
		}
	})
}

func TestWhatAnotherServerSendsIsChecked(t *testing.T) {
	for _, b := range []string{`{`, `[1]`, `[{}]`, `[{"Addr":"10.0.0.1:80","ID":"00000000-0000-0000-0000-000000000001","Announce":{"v":1}}]`} {
		if list, err := Decode([]byte(b)); err == nil || len(list) > 0 {
			t.Errorf("%s: %v, %v", b, list, err)
		}
	}
}

// leasedRequest is what a program sends that keeps its registration by a name, for ten seconds each time.
func leasedRequest(by string) Request {
	c := newRequest("shop", by, "")
	c.Lease = Lease{Names: []string{"shop-1", "check"}, TTL: 10 * time.Second, Note: []byte(`{}`)}
	return c
}

// Release 0.7.0 stored the interval of a Consul check there, which would delay the detection of a crash.
func TestStoredIntervalIsIgnoredOnlyForThePortCheckOfALease(t *testing.T) {
	const stored = 30 * time.Second
	leasedWithHTTPCheck := leasedRequest("alice")
	leasedWithHTTPCheck.Member.Probe = fleet.Probe{Kind: fleet.ProbeHTTP, Path: "/health"}
	for name, tt := range map[string]struct {
		request Request
		want    time.Duration
	}{
		"a lease with a port check":  {leasedRequest("alice"), 0},
		"a lease with an HTTP check": {leasedWithHTTPCheck, stored},
		"no lease":                   {newRequest("shop", "alice", ""), stored},
	} {
		withStore(t, func(t *testing.T, s *Store) {
			tt.request.Member.Probe.Interval = stored
			put(t, s, tt.request)
			if got := onlyMember(t, s).Probe.Interval; got != tt.want {
				t.Errorf("%s: the interval is %s, want %s", name, got, tt.want)
			}
		})
	}
}

func TestAProgramFindsItsRegistrationByName(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		id := put(t, s, leasedRequest("alice"))
		for _, name := range []string{"shop-1", "check"} {
			if r, _, known := s.Find(name); !known || r.ID != id {
				t.Errorf("%s is %+v", name, r)
			}
		}
		if list := s.List("shop"); len(list) != 1 || s.Name(probe.Key{ID: id, Addr: addr}) != "shop-1" {
			t.Errorf("its machine has %+v", list)
		}
		moved := leasedRequest("alice") // to another port
		moved.Member.Endpoint.Addr = netip.AddrPortFrom(addr.Addr(), 9001)
		if next := put(t, s, moved); len(s.List("")) != 1 || s.List("")[0].ID != next {
			t.Errorf("the later one does not have the name: %+v", s.List(""))
		}
		if _, _, err := s.Deregister("shop", moved.Member.Endpoint.Addr, "alice"); err != nil {
			t.Fatal(err)
		}
		if _, _, known := s.Find("shop-1"); known {
			t.Error("it is known after its end")
		}
	})
}

func TestARefusalIsAnOutageForAsLongAsTheLeaseLasts(t *testing.T) {
	withStore(t, func(t *testing.T, s *Store) {
		id := put(t, s, leasedRequest("alice"))
		time.Sleep(5 * time.Second)
		s.Observe(probe.Key{ID: id, Addr: addr}, AnyRevision, PortRefused)
		if onlyMember(t, s).Liveness != fleet.Alive {
			t.Error("a refusal ends it at once")
		}
		put(t, s, leasedRequest("alice"))
		time.Sleep(12 * time.Second)
		if r := s.List("")[0]; r.State != Overdue {
			t.Errorf("after a silence it is %q", r.State)
		}
		put(t, s, leasedRequest("alice"))
		time.Sleep(time.Second)
		s.Observe(probe.Key{ID: id, Addr: addr}, AnyRevision, PortRefused)
		refused := time.Now()
		time.Sleep(12 * time.Second)
		if r := s.List("")[0]; r.State != Gone || !r.Since.Equal(refused) { // who answers there since then may be another program
			t.Errorf("after a refusal and a silence it is %q since %s, want %s", r.State, r.Since, refused)
		}
		put(t, s, leasedRequest("alice"))
		if onlyMember(t, s).Liveness != fleet.Alive {
			t.Error("another request does not bring it back")
		}
	})
}
