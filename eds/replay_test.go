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
func TestReplayPutsNoEndpointBackIntoService(t *testing.T) {
	prereq.LongSimulation(t)
	for name, end := range map[string]func(*world, *gossip.Pool){
		"who left": func(w *world, p *gossip.Pool) {
			if err := p.Leave(w.t.Context()); err != nil {
				w.t.Error(err)
			}
		},
		"who was killed": (*world).kill,
		"whose machine is gone": func(w *world, p *gossip.Pool) {
			addr := p.Self().Gossip
			w.net.Cut(addr)
			w.endpoints.set(func() { w.endpoints.silent[addr.Addr()] = true })
			_ = p.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			db := openTestDB(t)
			play(t, func(t *testing.T, w *world) {
				s := w.eds(gossip.Options{}, db)
				w.upstream(s.pool)
				w.upstream(s.pool)
				p, tape := w.taped(s.pool)
				w.within(10*time.Second, "all are served", func() bool { return served(s.Snapshot()) == 3 })
				time.Sleep(time.Minute) // so that it exchanges its state with others
				tape.Stop()             // the attacker leaves out the member's last messages
				end(w, p)
				w.within(time.Minute, "it is not served", func() bool { return served(s.Snapshot()) == 2 })
				stranger := w.net.Transport(w.addr())
				for _, later := range []time.Duration{10 * time.Second, 2 * time.Minute, time.Hour} { // then it is no longer listed
					time.Sleep(later)
					s.forget()
					if packets, streams := tape.Replay(stranger); packets == 0 || streams == 0 {
						t.Fatalf("%d packets and %d streams were recorded", packets, streams)
					}
					time.Sleep(time.Minute)
					if n := s.most(served); n > 2 {
						t.Errorf("after %s more a replay has it served", later)
					}
					if n := s.most(alive); later > time.Minute && n < 4 { // memberlist remembers dead members for half a minute
						t.Errorf("after %s more the replay does nothing: at most %d are alive", later, n)
					}
				}
			})
		})
	}
}

// taped is upstream with a recorder for all that it sends.
func (w *world) taped(seed *gossip.Pool) (*gossip.Pool, *memnet.Tape) {
	bind := w.addr()
	tape := memnet.NewTape(w.net.Transport(bind))
	return w.join(w.serving(bind), gossip.Options{Bind: bind, Transport: tape, Seeds: []string{seed.Self().Gossip.String()}}), tape
}

// most returns the largest number of endpoints in all published Snapshots.
func (s *node) most(count func(*registry.Snapshot) int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	most := count(s.Snapshot())
	for _, snap := range s.snapshot {
		most = max(most, count(snap))
	}
	return most
}
