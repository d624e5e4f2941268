package await

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/barrier"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

var (
	drained = netip.MustParseAddrPort("10.0.0.7:8081")
	other   = netip.MustParseAddrPort("10.0.0.8:8081")
	stamp   = replica.Stamp{Wall: 5, Server: uuid.UUID{1}}
)

// question asks whether the drain of an endpoint has arrived.
func question() Question {
	return Question{Service: "web", NotServed: []netip.AddrPort{drained}, Overrides: map[string]replica.Stamp{"drain": stamp}}
}

// server is an EDS server whose clients do what the test says.
type server struct {
	*Local
	member *fleet.Member
	acked  latest.Signal

	mu       sync.Mutex
	places   map[netip.AddrPort]ledger.AckStatus
	stamp    replica.Stamp    // of the drain
	resource ledger.AckStatus // a cluster or a route
	asked    int
}

func newServer(t *testing.T, id byte) *server {
	t.Helper()
	s := &server{acked: latest.NewSignal(), places: make(map[netip.AddrPort]ledger.AckStatus), member: &fleet.Member{
		ID: uuid.UUID{id}, Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, id}), 7946),
	}}
	resource := func() ledger.AckStatus {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.resource
	}
	s.Local = NewLocal(LocalOptions{ServiceAcks: s.snapshot, Acked: s.acked, Route: func(fleet.Route) ledger.AckStatus { return resource() }, Cluster: func(string) ledger.AckStatus { return resource() }, StampOf: func(string) (replica.Stamp, uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.stamp, 1
	}})
	s.MissedContainer = func(*registry.Snapshot, string) string { return "" }
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	s.receive(stamp)
	s.Update(&registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Revision: 1})
	return s
}

// standings is what a server says of its clients at one moment.
type standings map[netip.AddrPort]ledger.AckStatus

func (s standings) StatusAt(addr netip.AddrPort) ledger.AckStatus { return s[addr] }

func (s *server) snapshot(string) ServiceAcks {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	return standings(maps.Clone(s.places))
}

func (s *server) set(addr netip.AddrPort, st ledger.AckStatus) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.places[addr] = st
	s.acked.Set()
}

func (s *server) receive(of replica.Stamp) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stamp = of
	s.acked.Set()
}

// What clients have of an endpoint.
var (
	served = ledger.AckStatus{InService: true, NumAcked: 1, Total: 1}
	leaves = ledger.AckStatus{NumAcked: 1, Total: 1}
	gone   = ledger.AckStatus{Removed: true, NumAcked: 1, Total: 1}
	behind = ledger.AckStatus{Removed: true, Total: 1, Behind: []string{"edge-7"}}
)

// pool is the first of servers, which asks the others.
func pool(t *testing.T, servers ...*server) testPool {
	t.Helper()
	p := New(Options{
		Local: servers[0].Local,
		Barrier: barrier.Barrier{Roster: func() roster.List {
			var members []*fleet.Member
			for _, s := range servers {
				members = append(members, s.member)
			}
			return roster.Of(servers[0].member.ID, members)
		}},
		Ask: func(ctx context.Context, m *fleet.Member, q []byte) ([]byte, error) {
			i := slices.IndexFunc(servers, func(s *server) bool { return s.member == m })
			if servers[i].Local == nil {
				<-ctx.Done()
				return nil, errors.New("no answer")
			}
			return servers[i].Answer(ctx, q), nil
		},
	})
	t.Cleanup(p.Close)
	return testPool{p}
}

type testPool struct{ *Pool }

func (p testPool) Wait(ctx context.Context, q Question, timeout time.Duration) (acked bool, by int, behind []string) {
	result := p.Pool.Wait(ctx, q, timeout)
	return result.Outcome == barrier.Confirmed, result.Acked, result.WaitingFor()
}

func TestWaitEndsWhenTheClientsOfAllServersHaveAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, 1), newServer(t, 2)
		a.set(drained, served)
		b.set(drained, served)
		began := time.Now()
		time.AfterFunc(10*time.Millisecond, func() { a.set(drained, leaves); b.set(drained, behind) })
		time.AfterFunc(20*time.Millisecond, func() { a.set(drained, gone) })
		time.AfterFunc(700*time.Millisecond, func() { b.set(drained, gone) })
		acked, by, names := pool(t, a, b).Wait(t.Context(), question(), 10*time.Second)
		if took := time.Since(began); !acked || by != 2 || names != nil || took < 725*time.Millisecond || took > 735*time.Millisecond {
			t.Errorf("acked %v, behind %q after %v: want acked 25 ms after the last client", acked, names, took)
		}
	})
}

func TestWaitNamesWhatIsBehind(t *testing.T) {
	old := &server{member: &fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleEDS, Liveness: fleet.Alive}}
	for name, c := range map[string]struct {
		set  func(b *server)
		more *server
		want string
	}{
		"a client":                      {set: func(b *server) { b.set(drained, behind) }, want: "edge-7"},
		"a client without a name":       {set: func(b *server) { b.set(drained, ledger.AckStatus{Removed: true, Total: 1, Behind: []string{""}}) }, want: "a client without a node id"},
		"an endpoint still served":      {set: func(b *server) { b.set(drained, served) }, want: "EDS server 02000000-0000-0000-0000-000000000000 at 10.0.0.2:7946: 10.0.0.7:8081 is still served"},
		"an endpoint about to leave":    {set: func(b *server) { b.set(drained, leaves) }, want: "is still served"},
		"a server without the override": {set: func(b *server) { b.receive(replica.Stamp{Wall: 4}) }, want: "it has not received the override"},
		"a server that shows another": {set: func(b *server) {
			b.Update(&registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()})
		}, want: "it has not received the override"},
		"a server that has not settled": {set: func(b *server) { b.Update(&registry.Snapshot{Revision: 1}) }, want: "it has not settled"},
		"a server that does not answer": {set: func(*server) {}, more: old,
			want: "EDS server 03000000-0000-0000-0000-000000000000 at invalid AddrPort: no answer"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a, b := newServer(t, 1), newServer(t, 2)
				a.set(drained, gone)
				b.set(drained, gone)
				c.set(b)
				servers := []*server{a, b}
				if c.more != nil {
					servers = append(servers, c.more)
				}
				began := time.Now()
				acked, _, names := pool(t, servers...).Wait(t.Context(), question(), 3*time.Second)
				took := time.Since(began)
				if acked || len(names) != 1 || !strings.Contains(names[0], c.want) {
					t.Errorf("acked %v, behind %q: want %q", acked, names, c.want)
				}
				if took < 3*time.Second || took > 3*time.Second+roundTripAllowance {
					t.Errorf("it took %v", took)
				}
			})
		})
	}
}

// The clients of a server that ended have what it sent them last until they are at another.
func TestWaitForTheClientsOfAServerThatEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, 1), newServer(t, 2)
		a.set(drained, gone)
		b.member.Liveness, b.member.Since = fleet.Left, time.Now()
		p, began := pool(t, a, b), time.Now()
		if acked, _, names := p.Wait(t.Context(), question(), time.Second); acked || len(names) != 1 || !strings.Contains(names[0], "it stopped") {
			t.Errorf("acked %v, behind %q", acked, names)
		}
		acked, _, _ := p.Wait(t.Context(), question(), 10*time.Second)
		if took := time.Since(began); !acked || took < 4*time.Second || took > 4225*time.Millisecond {
			t.Errorf("acked %v after %v", acked, took)
		}
	})
}

func TestWaitFailsWhileAServerIsSilentAndSaysHowThatEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, 1), newServer(t, 2)
		a.set(drained, gone)
		b.member.Liveness, b.member.Since = fleet.Dead, time.Now().Add(-time.Minute)
		acked, _, names := pool(t, a, b).Wait(t.Context(), question(), time.Second)
		if acked || len(names) != 1 || !strings.Contains(names[0], "or until 00:10:01 UTC") ||
			!strings.Contains(names[0], "rollcall dismiss silent 10.0.0.2:7946") {
			t.Errorf("acked %v, behind %q", acked, names)
		}
	})
}

// A client that leaves a server before that is asked, and comes to one that was asked
// already, is seen by neither.
func TestClientThatChangesServersIsNotMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, 1), newServer(t, 2)
		a.set(drained, gone)
		b.set(drained, behind)
		began := time.Now()
		time.AfterFunc(100*time.Millisecond, func() { b.set(drained, gone); a.set(drained, behind) })
		time.AfterFunc(300*time.Millisecond, func() { a.set(drained, gone) })
		acked, _, _ := pool(t, a, b).Wait(t.Context(), question(), 10*time.Second)
		if took := time.Since(began); !acked || took < 325*time.Millisecond {
			t.Errorf("acked %v after %v, when the client was behind", acked, took)
		}
	})
}

// What is waited for is a state: changes of other endpoints, and later overrides of the
// same one, do not matter.
func TestOtherChangesDoNotMatter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newServer(t, 1)
		a.set(drained, gone)
		a.set(other, ledger.AckStatus{InService: true, Total: 1, Behind: []string{"edge-7"}})
		a.receive(replica.Stamp{Wall: 6})
		if acked, _, names := pool(t, a).Wait(t.Context(), question(), time.Second); !acked {
			t.Errorf("behind: %q", names)
		}
	})
}

func TestWaitForTheClientsThatFollowAClusterOrARoute(t *testing.T) {
	for _, q := range []Question{{Route: "shop.example.org/api"}, {Service: "web", Cluster: true}} {
		q.Overrides = map[string]replica.Stamp{"route": stamp}
		waitsFor(t, q)
	}
}

func waitsFor(t *testing.T, q Question) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newServer(t, 1), newServer(t, 2)
		set := func(s *server, st ledger.AckStatus) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.resource = st
			s.acked.Set()
		}
		set(b, behind)
		p := pool(t, a, b)
		if acked, _, names := p.Wait(t.Context(), q, time.Second); acked || !slices.Equal(names, []string{"edge-7"}) {
			t.Errorf("acked %v, behind %q", acked, names)
		}
		time.AfterFunc(300*time.Millisecond, func() { set(b, gone) })
		began := time.Now()
		acked, by, names := p.Wait(t.Context(), q, time.Minute)
		if took := time.Since(began); !acked || by != 1 || took < 325*time.Millisecond || took > 335*time.Millisecond {
			t.Errorf("acked %v by %d, behind %q after %v: want acked by 1, 25 ms after it", acked, by, names, took)
		}
	})
}

func TestQuestionAboutAProcess(t *testing.T) {
	old, successor := uuid.UUID{8}, uuid.UUID{9}
	at := standings{drained: {InService: true, ID: successor, NumAcked: 1, Total: 1}}
	for _, c := range []struct {
		q    Question
		want bool
	}{
		{Question{NotServed: []netip.AddrPort{drained}}, false},
		{Question{NotServed: []netip.AddrPort{drained}, Process: old}, true},
		{Question{NotServed: []netip.AddrPort{drained}, Process: successor}, false},
		{Question{Served: []netip.AddrPort{drained}}, true},
		{Question{Served: []netip.AddrPort{drained}, Process: old}, false},
		{Question{Served: []netip.AddrPort{drained}, Process: successor}, true},
	} {
		if a := c.q.evaluate(at); a.Acked != c.want {
			t.Errorf("%+v: %+v", c.q, a)
		}
	}
}

func TestWaitsEndWithTheServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newServer(t, 1)
		a.set(drained, behind)
		p, began := pool(t, a), time.Now()
		time.AfterFunc(time.Second, p.Close)
		acked, _, names := p.Wait(t.Context(), question(), time.Minute)
		if took := time.Since(began); acked || !slices.Contains(names, "edge-7") || took != time.Second {
			t.Errorf("acked %v, behind %q after %v", acked, names, took)
		}
	})
}

func TestWaitsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newServer(t, 1)
		a.set(drained, behind)
		p := pool(t, a)
		var waits sync.WaitGroup
		for range maxConcurrentWaits {
			waits.Go(func() { p.Wait(t.Context(), question(), time.Second) })
		}
		synctest.Wait()
		before := a.asked
		if acked, _, names := p.Wait(t.Context(), question(), time.Second); acked || !strings.Contains(strings.Join(names, ""), "too many") {
			t.Errorf("one more: acked %v, behind %q", acked, names)
		}
		a.set(drained, gone)
		waits.Wait()
		if looks := a.asked - before; looks > 10 {
			t.Errorf("%d requests look at the clients %d times", maxConcurrentWaits, looks)
		}
	})
}

func TestQuestionsFromTheNetworkAreChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newServer(t, 1)
		a.set(drained, behind)
		long := `{"service":"web","out":[` + strings.Repeat(`"10.0.0.1:1",`, maxAddresses) + `"10.0.0.1:1"]}`
		for _, q := range []string{"", "{", `{"out":["x"]}`, `{"route":"a b"}`, long} {
			if got := string(a.Answer(t.Context(), []byte(q))); !strings.Contains(got, `"acked":false,"reason":"`) {
				t.Errorf("%.60q: %s", q, got)
			}
		}
		began := time.Now()
		a.Answer(t.Context(), []byte(`{"service":"web","out":["10.0.0.7:8081"],"hold_ms":99999999999999}`))
		if took := time.Since(began); took > maxHold {
			t.Errorf("an answer is held for %v", took)
		}
	})
}

func TestDrainThatMissesAContainerAtAnyServerFailsAtOnce(t *testing.T) {
	for i := range 2 {
		synctest.Test(t, func(t *testing.T) {
			servers := []*server{newServer(t, 1), newServer(t, 2)}
			servers[i].MissedContainer = func(_ *registry.Snapshot, id string) string { return id + " misses shop-1" }
			q, began := question(), time.Now()
			q.NotServed, q.Idle = nil, true
			for _, s := range servers {
				s.OpenRequests = func(string) (none loadstats.OpenRequests) { return none }
			}
			acked, _, reasons := pool(t, servers...).Wait(t.Context(), q, time.Minute)
			if acked || !slices.Equal(reasons, []string{"drain misses shop-1"}) || time.Since(began) > time.Second {
				t.Errorf("server %d: acked is %v after %v, with the reasons %q", i, acked, time.Since(began), reasons)
			}
		})
	}
}
