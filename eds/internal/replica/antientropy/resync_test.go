package antientropy

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// A server that was paused has missed overrides, and the other one may be the one that compares.
func TestServerThatComparesAgainIsBehindUntilItHasWhatItMissed(t *testing.T) {
	for _, missed := range []int{0, 1} {
		withCluster(t, 2, func(w *cluster) {
			w.meet(true)
			w.agree(0, time.Second)
			time.Sleep(3 * time.Second)
			s := w.servers[missed]
			w.mu.Lock()
			w.deaf = s.member.ID
			w.mu.Unlock()
			w.servers[1-missed].override(w.t, "web", 1)
			time.Sleep(500 * time.Millisecond)
			w.mu.Lock()
			w.deaf = uuid.Nil
			w.mu.Unlock()
			s.sharer.Resync()
			synctest.Wait()
			for since := time.Now(); s.sharer.IsBehind() && time.Since(since) < 10*time.Second; {
				time.Sleep(10 * time.Millisecond)
			}
			if list, _ := s.Active(); s.sharer.IsBehind() || len(list) != 1 {
				w.t.Errorf("server %d has %d overrides, behind: %t", missed, len(list), s.sharer.IsBehind())
			}
		})
	}
}

// A server that crashed is in the pool for some seconds while another process runs at its address.
func TestServerDoesNotWaitForTheOneThatItReplaces(t *testing.T) {
	for address, behind := range map[string]bool{"10.0.0.1:7946": false, "10.0.0.2:7946": true} {
		withCluster(t, 1, func(w *cluster) {
			s := w.servers[0]
			self, crashed := s.member, s.member
			crashed.ID = uuid.New()
			self.Gossip, crashed.Gossip = netip.MustParseAddrPort("10.0.0.1:7946"), netip.MustParseAddrPort(address)
			s.setMembers([]*fleet.Member{&self, &crashed})
			synctest.Wait()
			if s.sharer.IsBehind() != behind {
				t.Errorf("a server of before at %s is waited for: %t, want %t", address, !behind, behind)
			}
		})
	}
}
