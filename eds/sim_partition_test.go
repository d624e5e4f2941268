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
	w.endpoints.set(func() { w.endpoints.proberIsolated = true })
}

func (w *world) reconnect(server netip.AddrPort) {
	w.net.Heal(server)
	w.endpoints.set(func() { w.endpoints.proberIsolated = false })
}

// A partitioned server receives nothing from any member. This does not prove that they are dead.
func TestPartitionedServerKeepsAllEndpoints(t *testing.T) {
	prereq.LongSimulation(t)
	for _, long := range []time.Duration{2 * time.Second, time.Minute, 11 * time.Minute} {
		t.Run(long.String(), func(t *testing.T) {
			db := openTestDB(t)
			simulate(t, func(t *testing.T, w *world) {
				s := w.eds(gossip.Options{}, db)
				for range 10 {
					w.upstream(s.pool)
				}
				w.within(10*time.Second, "all 10 are served", func() bool { return served(s.Snapshot()) == 10 })
				s.resetHistory()
				w.isolate(s.pool.Self().Gossip)
				time.Sleep(long)
				w.reconnect(s.pool.Self().Gossip)
				w.within(15*time.Second, "gossip sees all 10 again", func() bool { return alive(s.Snapshot()) == 11 })
				time.Sleep(10 * time.Second)
				if least := s.minServed(); least < 10 {
					t.Errorf("the number of served endpoints fell to %d, want 10 throughout", least)
				}
			})
		})
	}
}

func TestServerRestartedDuringAPartitionIsNotReadyUntilThePartitionHeals(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, db)
		for range 3 {
			w.upstream(first.pool)
		}
		w.within(10*time.Second, "all endpoints are served", func() bool { return served(first.Snapshot()) == 3 })
		time.Sleep(2 * time.Second) // Let the server save its members to disk.
		first.stop()
		bind := w.addr()
		w.isolate(bind)
		second := w.eds(gossip.Options{Bind: bind}, db)
		time.Sleep(65 * time.Minute) // This is longer than the server waits for remembered members.
		if second.Snapshot().Knowledge.HasSettled() {
			t.Error("the server has settled during the partition, want it to wait for its members")
		}
		w.reconnect(bind)
		w.within(20*time.Second, "all endpoints are served", func() bool { return second.Snapshot().Knowledge.HasSettled() && served(second.Snapshot()) == 3 })
	})
}

// The server remembers which addresses it has verified. Otherwise it would serve no endpoint until it had challenged
// the members again.
func TestEndpointsStayInServiceWhileALongPartitionHeals(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		for range 3 {
			w.upstream(s.pool)
		}
		w.within(10*time.Second, "all endpoints are served", func() bool { return served(s.Snapshot()) == 3 })
		w.isolate(s.pool.Self().Gossip)
		time.Sleep(65 * time.Minute)
		s.resetHistory()
		w.reconnect(s.pool.Self().Gossip)
		w.within(time.Minute, "all members are alive again", func() bool { return alive(s.Snapshot()) == 4 })
		time.Sleep(10 * time.Second)
		if n := s.minServed(); n != 3 {
			t.Errorf("the number of served endpoints fell to %d after the partition, want 3", n)
		}
	})
}

func TestPartitionedServerKeepsOperatorOverridesForUnreachableEndpoints(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db)
		p, _ := w.upstream(a.pool), w.upstream(a.pool)
		w.within(20*time.Second, "both endpoints are served", func() bool { return served(a.Snapshot()) == 2 })
		id := p.Self().ID.String()
		a.exclude(t, id, "")
		w.isolate(a.pool.Self().Gossip)
		time.Sleep(80 * time.Minute)
		if _, ok := a.stored(id); !ok {
			t.Error("the override was removed during the partition, want it kept")
		}
	})
}

// An endpoint is permanently gone when its member has left the gossip pool, or has been dead for an hour.
func TestOperatorOverrideIsDeletedOnceItsEndpointIsPermanentlyGone(t *testing.T) {
	prereq.LongSimulation(t)
	db1, db2 := openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		b := w.eds(gossip.Options{Seeds: []string{a.pool.Self().Gossip.String()}}, db2)
		stays, leaves, dies := w.upstream(a.pool), w.upstream(a.pool), w.upstream(a.pool)
		w.within(20*time.Second, "both servers see all members", func() bool {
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
		w.within(10*time.Second, "the override of the member that left is removed", func() bool {
			_, one := a.stored(hosts[leaves])
			_, two := b.stored(hosts[leaves])
			return !one && !two
		})
		hasOverride := func(p *gossip.Pool) bool {
			_, one := a.stored(hosts[p])
			_, two := b.stored(hosts[p])
			return one && two
		}
		time.Sleep(50 * time.Minute)
		if !hasOverride(stays) || !hasOverride(dies) {
			t.Errorf("overrides after 50 minutes: live member %t, dead member %t, want both", hasOverride(stays), hasOverride(dies))
		}
		time.Sleep(15 * time.Minute)
		w.within(10*time.Minute, "the dead member's override is removed", func() bool { return !hasOverride(dies) })
		time.Sleep(10 * time.Second)
		if _, ok := b.stored(unknown); !ok || !hasOverride(stays) || a.Overrides.Digest() != b.Overrides.Digest() {
			t.Errorf("overrides: address %t, live member %t, want both, and equal digests", ok, hasOverride(stays))
		}
		entries, err := b.Overrides.Audit(time.Time{}, 2, "")
		if err != nil || entries[0].Action != override.Revoked || entries[0].Override.Actor != "rollcall" || entries[0].Override.Reason == "" {
			t.Errorf("the audit log ends with %+v, error %v, want a revocation by rollcall with a reason", entries, err)
		}
	})
}
