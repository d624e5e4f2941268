//go:build !race || long

package eds

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

// isolate cuts the EDS server at an address off from all members and endpoints, until reconnect.
func (w *world) isolate(server netip.AddrPort) {
	w.net.Cut(server)
	w.endpoints.set(func() { w.endpoints.deaf = true })
}

func (w *world) reconnect(server netip.AddrPort) {
	w.net.Heal(server)
	w.endpoints.set(func() { w.endpoints.deaf = false })
}

// A partitioned server receives nothing from any member. This does not prove that they are dead.
func TestPartitionedServerKeepsAllEndpoints(t *testing.T) {
	prereq.LongSimulation(t)
	for _, long := range []time.Duration{2 * time.Second, time.Minute, 11 * time.Minute} {
		t.Run(long.String(), func(t *testing.T) {
			db := openTestDB(t)
			play(t, func(t *testing.T, w *world) {
				s := w.eds(gossip.Options{}, db)
				for range 10 {
					w.upstream(s.pool)
				}
				w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
				s.forget()
				w.isolate(s.pool.Self().Gossip)
				time.Sleep(long)
				w.reconnect(s.pool.Self().Gossip)
				w.within(15*time.Second, "gossip sees all 10 again", func() bool { return alive(s.Snapshot()) == 11 })
				time.Sleep(10 * time.Second)
				if least := s.least(); least < 10 {
					t.Errorf("only %d of 10 were served at some time", least)
				}
			})
		})
	}
}

func TestRestartedPartitionedServerServesNothing(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		for range 3 {
			w.upstream(first.pool)
		}
		w.within(10*time.Second, "all are served", func() bool { return served(first.Snapshot()) == 3 })
		time.Sleep(2 * time.Second) // read from disk
		first.stop()
		bind := w.addr()
		w.isolate(bind)
		second := w.eds(gossip.Options{Bind: bind}, db)
		time.Sleep(65 * time.Minute) // longer than the server waits for remembered members
		if second.Snapshot().Knowledge.HasSettled() {
			t.Error("it speaks of a fleet that it does not hear")
		}
		w.reconnect(bind)
		w.within(20*time.Second, "all are served", func() bool { return second.Snapshot().Knowledge.HasSettled() && served(second.Snapshot()) == 3 })
	})
}

// Its proofs are kept; without them no endpoint would be in service until all are challenged again.
func TestPoolReturnsToServiceAfterALongPartition(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		for range 3 {
			w.upstream(s.pool)
		}
		w.within(10*time.Second, "all are served", func() bool { return served(s.Snapshot()) == 3 })
		w.isolate(s.pool.Self().Gossip)
		time.Sleep(65 * time.Minute)
		s.forget()
		w.reconnect(s.pool.Self().Gossip)
		w.within(time.Minute, "all are back", func() bool { return alive(s.Snapshot()) == 4 })
		time.Sleep(10 * time.Second)
		if n := s.least(); n != 3 {
			t.Errorf("when it was back %d were served", n)
		}
	})
}

func TestPartitionedServerEndsNoOverride(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db)
		p, _ := w.upstream(a.pool), w.upstream(a.pool)
		w.within(20*time.Second, "both are served", func() bool { return served(a.Snapshot()) == 2 })
		id := p.Self().ID.String()
		a.exclude(t, id, "")
		w.isolate(a.pool.Self().Gossip)
		time.Sleep(80 * time.Minute)
		if _, ok := a.stored(id); !ok {
			t.Error("the override is gone")
		}
	})
}

func TestOverrideOfAProcessEndsWhenItLeavesOrWasDeadForAnHour(t *testing.T) {
	prereq.LongSimulation(t)
	db1, db2 := openTestDB(t), openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		b := w.eds(gossip.Options{Seeds: []string{a.pool.Self().Gossip.String()}}, db2)
		stays, leaves, dies := w.upstream(a.pool), w.upstream(a.pool), w.upstream(a.pool)
		w.within(20*time.Second, "all are there", func() bool {
			return alive(a.Snapshot()) == 5 && alive(b.Snapshot()) == 5 && b.Snapshot().Knowledge.HasSettled()
		})
		hosts := make(map[*gossip.Pool]string)
		for _, p := range []*gossip.Pool{stays, leaves, dies} {
			hosts[p] = p.Self().ID.String()
			a.exclude(t, hosts[p], "")
		}
		const unknown = "10.9.0.1:80"
		a.exclude(t, unknown, "")
		w.kill(dies)
		if err := leaves.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.within(10*time.Second, "that about the one that left ends", func() bool {
			_, one := a.stored(hosts[leaves])
			_, two := b.stored(hosts[leaves])
			return !one && !two
		})
		there := func(p *gossip.Pool) bool {
			_, one := a.stored(hosts[p])
			_, two := b.stored(hosts[p])
			return one && two
		}
		time.Sleep(50 * time.Minute)
		if !there(stays) || !there(dies) {
			t.Errorf("after 50 minutes the live one has its override: %t, the dead one: %t", there(stays), there(dies))
		}
		time.Sleep(15 * time.Minute)
		w.within(10*time.Minute, "that about the dead one ends", func() bool { return !there(dies) })
		time.Sleep(10 * time.Second)
		if _, ok := b.stored(unknown); !ok || !there(stays) || a.Overrides.Digest() != b.Overrides.Digest() {
			t.Errorf("the address has an override: %t, the live one: %t", ok, there(stays))
		}
		entries, err := b.Overrides.Audit(time.Time{}, 2, "")
		if err != nil || entries[0].Action != override.Revoked || entries[0].Override.Actor != "rollcall" || entries[0].Override.Reason == "" {
			t.Errorf("the audit ends with %+v, %v", entries, err)
		}
	})
}
