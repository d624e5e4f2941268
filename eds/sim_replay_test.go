//go:build !race || long

package eds

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/testutil/memnet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// An attacker who recorded all messages of a member cannot bring it back into service with them,
// however it left and however long ago.
func TestReplayedGossipDoesNotRestoreARemovedEndpoint(t *testing.T) {
	prereq.LongSimulation(t)
	for name, end := range map[string]func(*world, *gossip.Pool){
		"the member left": func(w *world, p *gossip.Pool) {
			if err := p.Leave(w.t.Context()); err != nil {
				w.t.Error(err)
			}
		},
		"the member was killed": (*world).kill,
		"the member's machine is unreachable": func(w *world, p *gossip.Pool) {
			addr := p.Self().Gossip
			w.net.Cut(addr)
			w.endpoints.set(func() { w.endpoints.unreachable[addr.Addr()] = true })
			_ = p.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := openTestDB(t)
			simulate(t, func(t *testing.T, w *world) {
				s := w.eds(gossip.Options{}, db)
				w.upstream(s.pool)
				w.upstream(s.pool)
				p, tape := w.recordedUpstream(s.pool)
				w.within(10*time.Second, "all endpoints are served", func() bool { return served(s.Snapshot()) == 3 })
				time.Sleep(time.Minute) // Let the member exchange its state with the others.
				tape.Stop()             // The attacker leaves out the member's last messages.
				end(w, p)
				w.within(time.Minute, "the endpoint is removed", func() bool { return served(s.Snapshot()) == 2 })
				attacker := w.net.Transport(w.addr())
				for _, later := range []time.Duration{10 * time.Second, 2 * time.Minute, time.Hour} { // After an hour, the member is forgotten.
					time.Sleep(later)
					s.resetHistory()
					if packets, streams := tape.Replay(attacker); packets == 0 || streams == 0 {
						t.Fatalf("%d packets and %d streams were recorded, want some of each", packets, streams)
					}
					time.Sleep(time.Minute)
					if n := s.maxCount(served); n > 2 {
						t.Errorf("a replay after another %s restored the endpoint, want it to stay removed", later)
					}
					if n := s.maxCount(alive); later > time.Minute && n < 4 { // memberlist remembers dead members for 30 s.
						t.Errorf("a replay after another %s did not affect gossip: at most %d members were alive, want 4", later, n)
					}
				}
			})
		})
	}
}

// recordedUpstream starts an upstream, and records all gossip that it sends.
func (w *world) recordedUpstream(seed *gossip.Pool) (*gossip.Pool, *memnet.Tape) {
	bind := w.addr()
	tape := memnet.NewTape(w.net.Transport(bind))
	return w.join(w.openEndpoint(bind), gossip.Options{Bind: bind, Transport: tape, Seeds: []string{seed.Self().Gossip.String()}}), tape
}

// maxCount returns the largest result of count for the Snapshots since resetHistory.
func (s *node) maxCount(count func(*registry.Snapshot) int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	most := count(s.Snapshot())
	for _, snap := range s.snapshot {
		most = max(most, count(snap))
	}
	return most
}
