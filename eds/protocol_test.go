package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// speaks starts an upstream of the service that speaks a protocol.
func (w *world) speaks(seed *gossip.Pool, protocol string) *gossip.Pool {
	bind := w.addr()
	m := w.serving(bind)
	m.Protocol = protocol
	return w.join(m, gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// serves reports whether the endpoint of p alone is in service.
func (s *node) serves(p *gossip.Pool) bool {
	ids := s.Snapshot().InService()
	return len(ids) == 1 && ids[p.Self().ID]
}

// Neither does it matter that the members in service started last, and that they are fewer.
func TestServiceKeepsItsProtocolWhileTheServerRestarts(t *testing.T) {
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		old := w.speaks(s.pool, "")
		w.within(10*time.Second, "the first one is in service", func() bool { return s.serves(old) })
		others := []*gossip.Pool{w.speaks(s.pool, fleet.ProtocolH2), w.speaks(s.pool, fleet.ProtocolH2)}
		next := w.speaks(s.pool, "")
		w.within(10*time.Second, "all have joined", func() bool { return alive(s.Snapshot()) == 5 })
		if err := old.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(10*time.Second, "its successor is in service", func() bool { return s.serves(next) })
		time.Sleep(10 * time.Second)
		s.stop()
		s = w.eds(gossip.Options{Seeds: []string{next.Self().Gossip.String()}}, db)
		w.within(30*time.Second, "the server has settled", func() bool { return s.Snapshot().Knowledge.HasSettled() })
		if time.Sleep(10 * time.Second); !s.serves(next) {
			t.Errorf("in service are %v, want %s", s.Snapshot().InService(), next.Self().ID)
		}
		if err := next.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "the others take over", func() bool { return len(s.Snapshot().InService()) == len(others) })
	})
}
