package eds

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// routes starts an upstream of a service that claims all of a host.
func (w *world) routes(seed *gossip.Pool, service, host string) *gossip.Pool {
	bind := w.addr()
	m := w.serving(bind)
	m.Service, m.Routes = service, []fleet.Route{{Host: host, Prefix: "/"}}
	return w.join(m, gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// has returns the service that has a host at s.
func (s *node) has(host string) string {
	for _, r := range s.Snapshot().Routes.Rules {
		if r.Host == host {
			return r.To[0].Service
		}
	}
	return ""
}

// No process that saw who was first needs to be left: neither a member nor an EDS server.
func TestServerThatStartsLaterKnowsWhoHadARouteFirst(t *testing.T) {
	db1, db2, db3 := openTestDB(t), openTestDB(t), openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		first := w.routes(a.pool, "web", "shop.example.org")
		w.within(20*time.Second, "the first service has the host", func() bool { return a.has("shop.example.org") == "web" })
		time.Sleep(20 * time.Second)
		w.routes(a.pool, "api", "shop.example.org")
		w.within(20*time.Second, "the conflict is found", func() bool { return len(a.Snapshot().Routes.Conflicts) == 1 })

		second := w.routes(a.pool, "web", "shop.example.org")
		w.within(10*time.Second, "the new member is there", func() bool { return alive(a.Snapshot()) == 4 })
		if err := first.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b := w.eds(gossip.Options{Seeds: []string{second.Self().Gossip.String()}}, db2)
		w.within(20*time.Second, "the second server has settled", func() bool { return b.Snapshot().Knowledge.HasSettled() })
		a.stop()
		c := w.eds(gossip.Options{Seeds: []string{second.Self().Gossip.String()}}, db3)
		w.within(30*time.Second, "the third server has settled", func() bool { return c.Snapshot().Knowledge.HasSettled() })
		for name, s := range map[string]*node{"first": a, "second": b, "third": c} {
			if got := s.has("shop.example.org"); got != "web" {
				t.Errorf("at the %s server %q has the host, want web", name, got)
			}
		}
	})
}

// Whichever EDS servers restart, and in which order, the service that was first keeps its host while it
// has members, and the one that took over from it after that.
func TestIncumbentKeepsItsRouteWhileBothServersRestart(t *testing.T) {
	dbs := [2]*bbolt.DB{openTestDB(t), openTestDB(t)}
	play(t, func(t *testing.T, w *world) {
		const host = "shop.example.org"
		var servers [2]*node
		first := w.routes(w.join(w.serving(w.addr()), gossip.Options{}), "web", host)
		start := func(i int) {
			servers[i] = w.eds(gossip.Options{Seeds: []string{first.Self().Gossip.String()}}, dbs[i])
			w.within(30*time.Second, "the server has settled", func() bool { return servers[i].Snapshot().Knowledge.HasSettled() })
		}
		have := func(when, service string) {
			t.Helper()
			time.Sleep(15 * time.Second)
			for i, s := range servers {
				if got := s.has(host); got != service {
					t.Errorf("%s: at server %d %q has the host, want %q", when, i, got, service)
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
		have("at first", "web")
		rival := w.routes(first, "api", host)
		have("with a rival", "web")
		for _, which := range [][]int{{0}, {1}, {0, 1}, {1, 0}} {
			restart(which...)
			have(fmt.Sprintf("after a restart of %v", which), "web")
		}
		if err := first.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		have("without members", "api")
		first = w.routes(rival, "web", host)
		have("once it has members again", "api")
		restart(0, 1)
		have("after a restart of both", "api")
	})
}
