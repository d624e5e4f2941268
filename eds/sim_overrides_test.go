package eds

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// exclude excludes an endpoint, as an operator does at s.
func (s *node) exclude(t *testing.T, host, reason string) {
	t.Helper()
	_, _, err := s.Overrides.Edit(override.Edit{
		Key: override.Key{Service: service, Endpoint: host}, Actor: "ann", Reason: reason,
		Change: func(o override.Override, _ bool) (override.Override, error) {
			o.State = override.Exclude
			return o, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
}

// stored returns the override that s has stored for an endpoint.
func (s *node) stored(host string) (override.Override, bool) {
	return s.Overrides.Get(override.Key{Service: service, Endpoint: host}.ID())
}

func TestOperatorOverridesConvergeWithinTwoSecondsAfterServersReconnect(t *testing.T) {
	const both, left, right = "10.9.0.1:80", "10.9.0.2:80", "10.9.0.3:80"
	db1, db2 := openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		b := w.eds(gossip.Options{Seeds: []string{a.pool.Self().Gossip.String()}}, db2)
		w.within(10*time.Second, "the servers see each other", func() bool { return alive(a.Snapshot()) == 2 && alive(b.Snapshot()) == 2 })
		a.exclude(t, both, "before")
		w.within(100*time.Millisecond, "the override is replicated", func() bool { _, ok := b.stored(both); return ok })

		w.net.Cut(b.pool.Self().Gossip)
		w.within(time.Minute, "the servers lose each other", func() bool { return alive(a.Snapshot()) == 1 && alive(b.Snapshot()) == 1 })
		b.exclude(t, both, "b")
		b.exclude(t, right, "b")
		time.Sleep(time.Second)
		a.exclude(t, both, "a, later")
		a.exclude(t, left, "a")
		time.Sleep(time.Minute)
		if _, ok := b.stored(left); ok {
			t.Fatal("an override was replicated during the partition, want the servers isolated")
		}

		w.net.Heal(b.pool.Self().Gossip)
		w.within(time.Minute, "the servers see each other again", func() bool { return alive(a.Snapshot()) == 2 && alive(b.Snapshot()) == 2 })
		w.within(2*time.Second, "the servers have the same overrides", func() bool { return a.Overrides.Digest() == b.Overrides.Digest() })
		for _, s := range []*node{a, b} {
			o, _ := s.stored(both)
			_, l := s.stored(left)
			_, r := s.stored(right)
			if o.Reason != "a, later" || !l || !r || s.Overrides.ServiceETag(service) != a.Overrides.ServiceETag(service) {
				t.Errorf("a server has %+v, left %t, right %t, want the later write, both others and equal ETags", o, l, r)
			}
			entries, err := s.Overrides.Audit(time.Time{}, 100, "")
			if err != nil || len(entries) != 5 {
				t.Errorf("the audit log has %d entries, error %v, want 5", len(entries), err)
			}
		}
	})
	for _, db := range []string{"the first", "the second"} {
		s, err := override.NewStore(db1, override.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if list, _ := s.Active(); len(list) != 3 || list[0].Reason != "a, later" {
			t.Errorf("%s server has %+v on disk, want 3 overrides, starting with the later write", db, list)
		}
		db1 = db2
	}
}

func TestNewlyJoinedServerNeverServesAnEndpointExcludedByAnOperator(t *testing.T) {
	db1, db2 := openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		a := w.eds(gossip.Options{}, db1)
		out, _ := w.upstream(a.pool), w.upstream(a.pool)
		w.within(20*time.Second, "both endpoints are served", func() bool { return served(a.Snapshot()) == 2 })
		a.exclude(t, out.Self().ID.String(), "")
		for i := range 200 {
			a.exclude(t, fmt.Sprintf("10.9.%d.%d:80", i>>8, i&255), "")
		}
		w.within(time.Second, "only one endpoint is served", func() bool { return served(a.Snapshot()) == 1 })
		b := w.eds(gossip.Options{Seeds: []string{a.pool.Self().Gossip.String()}}, db2)
		w.within(20*time.Second, "the new server has settled", func() bool { return b.Snapshot().Knowledge.HasSettled() })
		time.Sleep(time.Second)
		b.mu.Lock()
		defer b.mu.Unlock()
		for _, snap := range b.snapshot {
			if n := served(snap); snap.Knowledge.HasSettled() && n != 1 {
				t.Fatalf("the new server serves %d endpoints, want 1", n)
			}
		}
	})
}

func TestWaitingForARevisionBlocksUntilItsEndpointChangeIsServed(t *testing.T) {
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		_, revision, err := s.Overrides.Edit(override.Edit{Key: override.Key{Service: service}, Change: func(o override.Override, _ bool) (override.Override, error) {
			o.Mode = override.Merge
			o.Endpoints = []override.Endpoint{{Addr: netip.MustParseAddrPort("127.0.0.1:18080"), Weight: 1, Health: fleet.Healthy}}
			return o, nil
		}})
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Wait(t.Context(), revision); err != nil {
			t.Fatal(err)
		}
		if n := served(s.Snapshot()); n != 1 {
			t.Errorf("%d endpoints are served, want only the manual endpoint", n)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Wait(ctx, revision+1); err == nil {
			t.Error("Wait succeeded for a revision that does not exist, want a timeout")
		}
	})
}
