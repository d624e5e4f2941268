package override

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/google/uuid"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
	"pgregory.net/rapid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// fakeClock is a clock that a test sets.
type fakeClock struct{ at time.Time }

func (f *fakeClock) now() time.Time { return f.at }

// dbPool holds databases for reuse, because creating one needs an fsync.
type dbPool []*bbolt.DB

func newDBPool(t *testing.T, n int) dbPool {
	var dbs dbPool
	for i := range n {
		db, err := bbolt.Open(filepath.Join(t.TempDir(), fmt.Sprint(i)), 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = db.Close() })
		dbs = append(dbs, db)
	}
	return dbs
}

// store returns a new store of server n.
func (f dbPool) store(t *rapid.T, n byte, clock *fakeClock) *Store {
	err := f[n].Update(func(tx *bbolt.Tx) error {
		for _, name := range [][]byte{bucket, metaBucket, auditBucket, stampsBucket} {
			if err := tx.DeleteBucket(name); err != nil && !errors.Is(err, berrors.ErrBucketNotFound) {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := NewStore(f[n], Options{Server: uuid.UUID{n + 1}, Now: clock.now})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// recordsByKey returns everything that s has, by key.
func recordsByKey(s *Store) map[Key]Override {
	all := make(map[Key]Override)
	for o := range s.Records(func(byte) bool { return true }) {
		all[o.Key] = o
	}
	return all
}

var someKeys = []Key{{Service: "a"}, {Service: "a", Endpoint: "10.0.0.1:80"}, {Service: "b", Endpoint: "10.0.0.1:80"}, {Endpoint: "zone=a"}}

// drawOverride draws an override that some server may have made.
func drawOverride(t *rapid.T) Override {
	o := Override{
		Key:     rapid.SampledFrom(someKeys).Draw(t, "key"),
		Revoked: rapid.Bool().Draw(t, "revoked"),
		Stamp: replica.Stamp{
			Wall: epoch.UnixMilli() + rapid.Int64Range(0, 3).Draw(t, "wall"), Count: rapid.Uint32Range(0, 1).Draw(t, "count"),
			Server: uuid.UUID{rapid.ByteRange(1, 2).Draw(t, "server")},
		},
		Since: epoch,
	}
	o.Reason = o.Stamp.String() + o.Name() // A stamp identifies one override, so the content is derived from it.
	switch {
	case o.Revoked:
	case o.Endpoint == "":
		o.Mode = Pin
	default:
		o.State = Drain
	}
	if o.Stamp.Count == 1 && !o.Revoked {
		o.Until = epoch.Add(2 * time.Second) // This may be before or after the test's current time.
	}
	return o
}

// byStamp keeps one override for each stamp.
func byStamp(list []Override) []Override {
	one := make(map[string]Override)
	for _, o := range list {
		one[o.Stamp.String()+o.Name()] = o
	}
	return slices.Collect(maps.Values(one))
}

func TestReplicasAgreeInAnyOrderOfMessages(t *testing.T) {
	dbs := newDBPool(t, 2)
	rapid.Check(t, func(rt *rapid.T) {
		clock := &fakeClock{epoch.Add(time.Duration(rapid.IntRange(0, 4).Draw(rt, "seconds")) * time.Second)}
		all := byStamp(rapid.SliceOfN(rapid.Custom(drawOverride), 1, 8).Draw(rt, "overrides"))
		want := make(map[Key]Override)
		for _, o := range all {
			if was, ok := want[o.Key]; !ok || o.Stamp.Compare(was.Stamp) > 0 {
				want[o.Key] = o
			}
		}
		var first *Store
		for n := range byte(2) {
			s := dbs.store(rt, n, clock)
			rest := rapid.Permutation(slices.Concat(all, all[:len(all)/2])).Draw(rt, "order")
			for len(rest) > 0 {
				n := rapid.IntRange(1, len(rest)).Draw(rt, "together")
				if _, err := s.Merge(rest[:n]); err != nil {
					rt.Fatal(err)
				}
				rest = rest[n:]
			}
			got := recordsByKey(s)
			for k, o := range want {
				o.ID = k.ID()
				if !reflect.DeepEqual(got[k], o) {
					rt.Fatalf("%s is %+v, want %+v", k.Name(), got[k], o)
				}
			}
			checkSums(rt, s, clock.at)
			if first != nil && (first.Digest() != s.Digest() || first.ServiceETag("a") != s.ServiceETag("a")) {
				rt.Fatal("two servers have the same records, but different digests or ETags")
			}
			if applied, err := s.Merge(all); err != nil || len(applied) > 0 {
				rt.Fatalf("a repeated Merge applied %+v (%v), want nothing", applied, err)
			}
			first = s
		}
	})
}

// checkSums recomputes the checksums that a store maintains.
func checkSums(t *rapid.T, s *Store, now time.Time) {
	var digest replica.Digest
	etags := make(map[string]etag)
	var active []Override
	for r := range s.records.Values() {
		digest[r.DigestBucket()] ^= r.sum.Checksum()
		if r.IsActive(now) != r.active {
			t.Fatalf("%s has active = %t, which disagrees with IsActive", r.Name(), r.active)
		}
		if r.active {
			active = append(active, r.Override)
			etags[r.Service] = etags[r.Service].toggle(r)
		}
	}
	slices.SortFunc(active, func(a, b Override) int { return a.Compare(b.Key) })
	got, _ := s.Active()
	if digest != s.Digest() || !maps.Equal(etags, s.etags) || len(active) != s.activeCount || (len(active)+len(got) > 0 && !reflect.DeepEqual(got, active)) {
		t.Fatalf("the active overrides are %+v\nwant %+v", got, active)
	}
}

// Three servers write overrides and replicate them at random times, sometimes twice. After a full exchange, they must
// all have the same records.
func TestServersThatShareOverridesConverge(t *testing.T) {
	dbs := newDBPool(t, 3)
	rapid.Check(t, func(rt *rapid.T) {
		clock := &fakeClock{epoch}
		var stores []*Store
		for n := range byte(3) {
			stores = append(stores, dbs.store(rt, n, clock))
		}
		pick := func() *Store { return stores[rapid.IntRange(0, 2).Draw(rt, "server")] }
		rt.Repeat(map[string]func(*rapid.T){
			"wait": func(rt *rapid.T) {
				clock.at = clock.at.Add(time.Duration(rapid.IntRange(1, 3000).Draw(rt, "ms")) * time.Millisecond)
			},
			"edit": func(rt *rapid.T) {
				s, k := pick(), rapid.SampledFrom(someKeys).Draw(rt, "key")
				before := s.clock.Last
				o, _, err := s.Edit(Edit{Key: k, Change: func(was Override, exists bool) (Override, error) {
					if known := recordsByKey(s)[k]; exists != (!known.Stamp.IsZero() && known.IsActive(clock.at)) {
						rt.Fatalf("for %+v, Change received exists = %t, want the opposite", known, exists)
					}
					was.Mode, was.State, was.Since = Pin, "", time.Time{}
					if k.Endpoint != "" {
						was.Mode, was.State = "", Drain
					}
					if rapid.Bool().Draw(rt, "for a while") {
						was.Until = clock.at.Add(2 * time.Second)
					}
					return was, nil
				}})
				if err != nil || o.Stamp.Compare(before) <= 0 {
					rt.Fatalf("Edit returned %+v, want a stamp after %s (error: %v)", o, before, err)
				}
			},
			"revoke": func(rt *rapid.T) {
				s, k := pick(), rapid.SampledFrom(someKeys).Draw(rt, "key")
				known := recordsByKey(s)[k]
				there := !known.Stamp.IsZero() && known.IsActive(clock.at)
				if _, _, err := s.Revoke(k, "", "", nil); (err == nil) != there {
					rt.Fatalf("revoking %+v returned %v, want success exactly if it was active", known, err)
				}
			},
			"tell": func(rt *rapid.T) {
				from, to := pick(), pick()
				if _, err := to.Merge(slices.Collect(maps.Values(recordsByKey(from)))); err != nil {
					rt.Fatal(err)
				}
			},
			"": func(rt *rapid.T) {
				for _, s := range stores {
					if err := s.Expire(); err != nil {
						rt.Fatal(err)
					}
					checkSums(rt, s, clock.at)
				}
			},
		})
		for range 2 {
			for _, from := range stores {
				for _, to := range stores {
					if _, err := to.Merge(slices.Collect(maps.Values(recordsByKey(from)))); err != nil {
						rt.Fatal(err)
					}
				}
			}
		}
		for _, s := range stores[1:] {
			if !reflect.DeepEqual(recordsByKey(s), recordsByKey(stores[0])) || s.Digest() != stores[0].Digest() {
				rt.Fatalf("the servers have not converged: one has %+v\nand another has %+v", recordsByKey(s), recordsByKey(stores[0]))
			}
		}
	})
}

// Each stamp must also survive a round trip through its text form.
func TestHybridClockTimestampsIncreaseEvenIfTheWallClockGoesBack(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := replica.Clock{Server: uuid.UUID{1}}
		now := epoch
		last := replica.Stamp{}
		for range 20 {
			now = now.Add(time.Duration(rapid.IntRange(-1000, 1000).Draw(t, "ms")) * time.Millisecond)
			if rapid.Bool().Draw(t, "hear") {
				c.Observe(replica.Stamp{Wall: now.UnixMilli() + rapid.Int64Range(-10, 10).Draw(t, "ahead"), Count: rapid.SampledFrom([]uint32{0, 5, 1<<32 - 1}).Draw(t, "count"), Server: uuid.UUID{2}})
				last = c.Last
			}
			s := c.Next(now)
			if s.Compare(last) <= 0 || s.String() <= last.String() {
				t.Fatalf("the next stamp is %s, want it higher than %s", s, last)
			}
			if back, err := replica.ParseStamp(s.String()); err != nil || back != s {
				t.Fatalf("%s is parsed as %s (%v), want the same stamp", s, back, err)
			}
			last = s
		}
	})
}

func FuzzDecode(f *testing.F) {
	manual := list("a", Merge, "10.0.0.1:80")
	manual.Stamp = replica.Stamp{Wall: 1, Server: uuid.UUID{1}}
	good, err := Encode([]Override{manual, {Key: someKeys[1], State: Drain, Stamp: manual.Stamp, Since: epoch, Until: epoch.Add(time.Hour)}})
	if err != nil {
		f.Fatal(err)
	}
	if _, err := Decode(good); err != nil {
		f.Fatalf("the first seed must be valid, or it reaches no assertion: %v", err)
	}
	f.Add(good)
	f.Add([]byte(`[{"Service":"a","Host":"10.0.0.1:80","Stamp":"000000000001-00000000-01000000000000000000000000000000","State":"drain","Since":"2026-01-02T03:04:05Z"}]`))
	f.Add([]byte(`[{"Service":"a","Stamp":"","Mode":"pin"}]`))
	f.Add([]byte(`[`))
	f.Fuzz(func(t *testing.T, b []byte) {
		list, err := Decode(b)
		if err != nil {
			return
		}
		for _, o := range list {
			if err := o.Check(); err != nil {
				t.Errorf("Decode accepted the invalid override %+v: %v", o, err)
			}
		}
		again, err := Encode(list)
		if err != nil {
			t.Fatal(err)
		}
		if back, err := Decode(again); err != nil || (len(list) > 0 && !reflect.DeepEqual(back, list)) {
			t.Errorf("a round trip changed %+v to %+v (error: %v)", list, back, err)
		}
	})
}
