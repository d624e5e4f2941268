package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// upstreamWithProtocol starts an upstream of the service that declares the given protocol.
func (w *world) upstreamWithProtocol(seed *gossip.Pool, protocol string) *gossip.Pool {
	bind := w.addr()
	m := w.openEndpoint(bind)
	m.Protocol = protocol
	return w.join(m, gossip.Options{Bind: bind, Seeds: []string{seed.Self().Gossip.String()}})
}

// servesOnly reports whether p's endpoint is the only endpoint in service.
func (s *node) servesOnly(p *gossip.Pool) bool {
	ids := s.Snapshot().InService()
	return len(ids) == 1 && ids[p.Self().ID]
}

// The service keeps its protocol even though the members with another protocol are older and in the majority.
func TestServiceKeepsItsProtocolWhileTheServerRestarts(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		old := w.upstreamWithProtocol(s.pool, "")
		w.within(10*time.Second, "the first upstream is in service", func() bool { return s.servesOnly(old) })
		others := []*gossip.Pool{w.upstreamWithProtocol(s.pool, fleet.ProtocolH2), w.upstreamWithProtocol(s.pool, fleet.ProtocolH2)}
		next := w.upstreamWithProtocol(s.pool, "")
		w.within(10*time.Second, "all upstreams have joined", func() bool { return alive(s.Snapshot()) == 5 })
		if err := old.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(10*time.Second, "the next upstream with the same protocol is in service", func() bool { return s.servesOnly(next) })
		time.Sleep(10 * time.Second)
		s.stop()
		s = w.eds(gossip.Options{Seeds: []string{next.Self().Gossip.String()}}, db)
		w.within(30*time.Second, "the server has settled", func() bool { return s.Snapshot().Knowledge.HasSettled() })
		if time.Sleep(10 * time.Second); !s.servesOnly(next) {
			t.Errorf("the members in service are %v, want %s", s.Snapshot().InService(), next.Self().ID)
		}
		if err := next.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(time.Second, "the HTTP/2 upstreams take over", func() bool { return len(s.Snapshot().InService()) == len(others) })
	})
}
