package eds

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// upstreamWithRoute starts an upstream whose service claims every path of a host.
func (w *world) upstreamWithRoute(seed *gossip.Pool, service, host string) *gossip.Pool {
	bind := w.addr()
	m := w.openEndpoint(bind)
	m.Service, m.Routes = service, []fleet.Route{{Host: host, Prefix: "/"}}
	return w.join(m, gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// routeOwner returns the service to which s routes a host.
func (s *node) routeOwner(host string) string {
	for _, r := range s.Snapshot().Routes.Rules {
		if r.Host == host {
			return r.To[0].Service
		}
	}
	return ""
}

// The order of the claims outlives both the member that made the first claim and the EDS server that saw it.
func TestNewServerResolvesARouteConflictInFavorOfTheEarliestClaim(t *testing.T) {
	db1, db2, db3 := openTestDB(t), openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		first := w.upstreamWithRoute(a.pool, "web", "shop.example.org")
		w.within(20*time.Second, "the first service owns the host", func() bool { return a.routeOwner("shop.example.org") == "web" })
		time.Sleep(20 * time.Second)
		w.upstreamWithRoute(a.pool, "api", "shop.example.org")
		w.within(20*time.Second, "the conflict is found", func() bool { return len(a.Snapshot().Routes.Conflicts) == 1 })

		second := w.upstreamWithRoute(a.pool, "web", "shop.example.org")
		w.within(10*time.Second, "the new member has joined", func() bool { return alive(a.Snapshot()) == 4 })
		if err := first.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b := w.eds(gossip.Options{Seeds: []string{second.Self().Gossip.String()}}, db2)
		w.within(20*time.Second, "the second server has settled", func() bool { return b.Snapshot().Knowledge.HasSettled() })
		a.stop()
		c := w.eds(gossip.Options{Seeds: []string{second.Self().Gossip.String()}}, db3)
		w.within(30*time.Second, "the third server has settled", func() bool { return c.Snapshot().Knowledge.HasSettled() })
		for name, s := range map[string]*node{"first": a, "second": b, "third": c} {
			if got := s.routeOwner("shop.example.org"); got != "web" {
				t.Errorf("the %s server routes the host to %q, want web", name, got)
			}
		}
	})
}

// The service that claimed a host first owns it for as long as the service has members. The next service then becomes
// the owner, and stays the owner. Restarting the EDS servers, in any order, does not change that.
func TestSameServiceWinsARouteConflictAfterServersRestart(t *testing.T) {
	dbs := [2]*bbolt.DB{openTestDB(t), openTestDB(t)}
	simulate(t, func(t *testing.T, w *world) {
		const host = "shop.example.org"
		var servers [2]*node
		first := w.upstreamWithRoute(w.join(w.openEndpoint(w.addr()), gossip.Options{}), "web", host)
		start := func(i int) {
			servers[i] = w.eds(gossip.Options{Seeds: []string{first.Self().Gossip.String()}}, dbs[i])
			w.within(30*time.Second, "the server has settled", func() bool { return servers[i].Snapshot().Knowledge.HasSettled() })
		}
		assertOwner := func(when, service string) {
			t.Helper()
			time.Sleep(15 * time.Second)
			for i, s := range servers {
				if got := s.routeOwner(host); got != service {
					t.Errorf("%s: server %d routes the host to %q, want %q", when, i, got, service)
				}
			}
		}
		restart := func(which ...int) {
			for _, i := range which {
				servers[i].stop()
			}
			time.Sleep(3 * time.Second)
			for _, i := range which {
				start(i)
			}
		}
		start(0)
		start(1)
		assertOwner("at first", "web")
		rival := w.upstreamWithRoute(first, "api", host)
		assertOwner("after api has claimed the host", "web")
		for _, which := range [][]int{{0}, {1}, {0, 1}, {1, 0}} {
			restart(which...)
			assertOwner(fmt.Sprintf("after a restart of %v", which), "web")
		}
		returnAfter := func(absence time.Duration) {
			if err := first.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			assertOwner("after web's last member has left", "api")
			time.Sleep(absence)
			first = w.upstreamWithRoute(rival, "web", host)
		}
		returnAfter(9 * time.Minute)
		assertOwner("after web has returned in time", "web")
		returnAfter(10 * time.Minute)
		assertOwner("after web has returned too late", "api")
		restart(0, 1)
		assertOwner("after a restart of both", "api")
	})
}
