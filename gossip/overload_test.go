//go:build !race || long

package gossip

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

const backoffMessage = "slowing down gossip"

func TestLateProbeStartsABackoffOnlyWithEvidenceOfOverload(t *testing.T) {
	lateTick := func(p *Pool) { p.backoff.onTick(time.Now().Add(-2 * maxTickDelay)) }
	falseDeath := func(p *Pool) { p.members.revived.setNow() }
	for name, tt := range map[string]struct {
		members    int
		evidence   func(*Pool)
		hasCrashed bool // The probed member.
		want       bool
	}{
		"no evidence":                     {minStormMembers, func(*Pool) {}, false, false},
		"a late timer":                    {minStormMembers, lateTick, true, true},
		"a false death and a slow member": {minStormMembers, falseDeath, false, true},
		"a false death and a crash":       {minStormMembers, falseDeath, true, false},
		"old evidence":                    {minStormMembers, func(p *Pool) { lateTick(p); time.Sleep(2 * evidenceMemory) }, false, false},
		"a small pool":                    {3, lateTick, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimNetwork(t, 13)
				pools := w.fleet(tt.members)
				w.within(time.Minute, "all see each other", all(pools, fleet.Alive, len(pools)))
				p, probed := pools[1], pools[2].Self()
				if tt.hasCrashed {
					_ = pools[2].Close()
				}
				tt.evidence(p)
				p.backoff.onLateProbe(probed.ID.String())
				if conn, err := p.backoff.conf.Transport.DialTimeout(probed.Gossip.String(), time.Second); err == nil {
					_ = conn.Close()
				}
				if got := p.backoff.isActive(); got != tt.want {
					t.Errorf("backs off: %t, want %t", got, tt.want)
				}
				for _, other := range pools { // A member is cheaper to simulate alone.
					if other != p {
						_ = other.Close()
					}
				}
				time.Sleep(backoffDuration + evidenceMemory + backoffProbePause)
				if p.backoff.isActive() {
					t.Error("the backoff does not end")
				}
			})
		})
	}
}

func TestMembersThatBackOffSuspectACrashedMemberButNotASlowOne(t *testing.T) {
	prereq.LongSimulation(t)
	synctest.Test(t, func(t *testing.T) {
		w := newSimNetwork(t, 13)
		pools := w.fleet(minStormMembers + 2)
		w.within(time.Minute, "all see each other", all(pools, fleet.Alive, len(pools)))
		for _, p := range pools {
			p.backoff.start()
		}
		w.net.Lag(pools[1].Self().Gossip, 3*time.Second)
		time.Sleep(backoffDuration / 2)
		if lines := w.logs.grep("Suspect "); len(lines) > 0 {
			t.Errorf("a slow member was suspected: %s", lines[0])
		}
		last := len(pools) - 1
		_ = pools[last].Close()
		w.within(backoffDuration/2, "the crash is noticed", all(pools[2:last], fleet.Dead, 1))
	})
}

func TestHealedPartitionAndPacketLossDoNotDelayTheRemovalOfADeadMember(t *testing.T) {
	prereq.LongSimulation(t)
	const n = minStormMembers + 10
	for name, disturb := range map[string]func(*simNetwork, []*Pool){
		"a healed partition": func(w *simNetwork, pools []*Pool) {
			w.net.Cut(addrs(pools[n/2:])...)
			time.Sleep(20 * time.Second)
			w.net.Heal(addrs(pools[n/2:])...)
			w.within(time.Minute, "all see each other again", all(pools, fleet.Alive, n))
		},
		"packet loss": func(w *simNetwork, pools []*Pool) {
			for _, addr := range addrs(pools) {
				w.net.Loss(addr, 0.15) // Both ends lose that share.
			}
			time.Sleep(20 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newSimNetwork(t, 13)
				pools := w.fleet(n)
				w.within(time.Minute, "all see each other", all(pools, fleet.Alive, n))
				disturb(w, pools)
				w.net.Cut(pools[n-1].Self().Gossip)
				took := w.within(time.Minute, "the loss is noticed", all(pools[:n-1], fleet.Dead, 1))
				t.Logf("the member was removed after %s", took)
				if lines := w.logs.grep(backoffMessage); len(lines) > 0 {
					t.Errorf("%d members backed off", len(lines))
				}
			})
		})
	}
}
