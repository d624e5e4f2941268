package override

import (
	"bytes"
	"context"
	"encoding/json"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"go.etcd.io/bbolt"
)

// skewedClock is a clock whose wall time can be shifted by whole seconds without affecting its monotonic time.
type skewedClock struct{ ahead atomic.Int64 } // The offset in seconds.

func newSkewedClock(ahead time.Duration) *skewedClock {
	m := new(skewedClock)
	m.set(ahead)
	return m
}

func (m *skewedClock) set(ahead time.Duration) { m.ahead.Store(int64(ahead / time.Second)) }

// origin has a monotonic reading, which times in a synctest bubble lack.
var origin, bubbleEpoch = time.Now(), time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

func (m *skewedClock) now() time.Time {
	t := origin.Add(time.Since(bubbleEpoch))
	// A Time with a monotonic reading stores its wall clock seconds from bit 30 of its first word. No method changes only
	// the wall clock.
	wall := (*uint64)(unsafe.Pointer(&t))
	*wall += uint64(m.ahead.Load()) << 30
	return t
}

// drainFor drains an endpoint for a duration, as the API does.
func drainFor(t *testing.T, s *Store, d time.Duration) Override {
	t.Helper()
	made, _, err := s.Edit(Edit{Key: drained, Change: func(was Override, _ bool) (Override, error) {
		was.State, was.Until, was.For = Drain, WallTime(s.now()).Add(d), d
		return was, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestOverrideWithADurationExpiresOnTimeWhenTheWallClockJumps(t *testing.T) {
	for name, tt := range map[string]struct{ before, after time.Duration }{
		"clock jumps forward":          {0, time.Hour},
		"clock jumps back":             {0, -time.Hour},
		"fast clock is corrected":      {time.Hour, 0},
		"slow clock is corrected":      {-time.Hour, 0},
		"clock is corrected by a year": {365 * 24 * time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newSkewedClock(tt.before)
				s := runningStore(t, m)
				made := drainFor(t, s, time.Minute)
				m.set(tt.after)
				time.Sleep(59 * time.Second)
				if list, _ := s.Active(); len(list) != 1 {
					t.Fatal("the override expired early")
				}
				if off := made.EndsAt(m.now()).Sub(m.now()); off < 0 || off > expiryTolerance {
					t.Errorf("EndsAt is %s away, want about a second", off)
				}
				time.Sleep(time.Second)
				synctest.Wait()
				if list, _ := s.Active(); len(list) != 0 {
					t.Error("the override is still active, want it expired")
				}
			})
		})
	}
}

func TestOverrideExpiresWithin30SecondsAfterTheClockJumpsPastItsExpiryTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newSkewedClock(0)
		s := runningStore(t, m)
		drain(t, s, drained, 50*time.Minute)
		time.Sleep(time.Second)
		m.set(time.Hour)
		time.Sleep(wallClockPollInterval)
		synctest.Wait()
		if list, _ := s.Active(); len(list) != 0 {
			t.Error("the override is still active, want it expired")
		}
	})
}

func TestReplicatedOverrideExpiresOnTimeDespiteClockSkew(t *testing.T) {
	for name, tt := range map[string]struct{ theirs, ours, receivedAfter time.Duration }{
		"both clocks are correct":     {0, 0, 0},
		"the sender is ahead":         {time.Hour, 0, 0},
		"the receiver is ahead":       {0, time.Hour, 0},
		"received late":               {0, 0, 40 * time.Second},
		"received late, sender ahead": {time.Hour, 0, 40 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one, other := runningStore(t, newSkewedClock(tt.theirs)), runningStore(t, newSkewedClock(tt.ours))
				drainFor(t, one, time.Minute)
				time.Sleep(tt.receivedAfter)
				if _, err := other.Merge(overTheWire(t, one)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(59*time.Second - tt.receivedAfter)
				for _, s := range []*Store{one, other} {
					if list, _ := s.Active(); len(list) != 1 {
						t.Error("the override expired early")
					}
				}
				time.Sleep(time.Second)
				synctest.Wait()
				for _, s := range []*Store{one, other} {
					if list, _ := s.Active(); len(list) != 0 {
						t.Error("the override is still active, want it expired")
					}
				}
				late := runningStore(t, newSkewedClock(-time.Hour))
				if _, err := late.Merge(overTheWire(t, one)); err != nil {
					t.Fatal(err)
				}
				if list, _ := late.Active(); len(list) != 0 {
					t.Error("the override is active at a server that received it after it expired")
				}
			})
		})
	}
}

// Overrides that early releases have stored have only Until.
func TestOverrideWithoutADurationExpiresAtUntil(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := runningStore(t, newSkewedClock(0))
		made := drainFor(t, s, time.Minute)
		sent := overTheWire(t, s)
		if !sent[0].Until.Equal(made.Until) {
			t.Errorf("the encoded Until is %s, want the original expiry time", sent[0].Until)
		}
		sent[0].For, sent[0].Remaining = 0, 0
		other := runningStore(t, newSkewedClock(0))
		if _, err := other.Merge(sent); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if list, _ := other.Active(); len(list) != 0 {
			t.Error("the override is still active, want it expired")
		}
	})
}

// The remaining time never exceeds the original duration, even if the clock was set back.
func TestRestartRecomputesTheRemainingOverrideTTLFromTheWallClock(t *testing.T) {
	for name, tt := range map[string]struct{ before, after, want time.Duration }{
		"clock is correct":        {0, 0, 30 * time.Second},
		"fast clock is corrected": {time.Hour, 0, time.Minute},
		"clock jumps forward":     {0, time.Hour, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, db := open(t, filepath.Join(t.TempDir(), "db"))
				m := newSkewedClock(tt.before)
				s, err := NewStore(db, Options{Now: m.now})
				if err != nil {
					t.Fatal(err)
				}
				drainFor(t, s, time.Minute)
				time.Sleep(30 * time.Second)
				m.set(tt.after)
				if s, err = NewStore(db, Options{Now: m.now}); err != nil {
					t.Fatal(err)
				}
				if err := s.Expire(); err != nil {
					t.Fatal(err)
				}
				list, _ := s.Active()
				if tt.want == 0 {
					if len(list) != 0 {
						t.Error("the override is active, want it expired")
					}
					return
				}
				if len(list) != 1 {
					t.Fatal("the override has expired, want it active")
				}
				if left := list[0].deadline.Sub(m.now()); (left - tt.want).Abs() > time.Second {
					t.Errorf("the remaining time is %s, want %s", left, tt.want)
				}
			})
		})
	}
}

// All servers accept stamps from a clock that is less than a day ahead, and later writes must still win against them.
func TestOverrideStampedByAFastClockCanBeRevokedAtAnyServer(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, time.Hour + time.Minute, 14 * time.Hour} {
		fast, right := newSkewedClock(ahead), newSkewedClock(0)
		one, other := storeAt(t, fast), storeAt(t, right)
		drain(t, one, drained, 0)
		fast.set(0)
		if applied, err := other.Merge(overTheWire(t, one)); err != nil || len(applied) != 1 {
			t.Fatalf("%s ahead: want Merge to apply one override (error: %v)", ahead, err)
		}
		for _, s := range []*Store{one, other} {
			revoked, _, err := s.Revoke(drained, "ann", "", nil)
			if err != nil {
				t.Fatalf("%s ahead: %v", ahead, err)
			}
			peer := other
			if s == other {
				peer = one
			}
			if _, err := peer.Merge(overTheWire(t, s)); err != nil {
				t.Error(err)
			}
			if list, _ := peer.Active(); len(list) != 0 {
				t.Errorf("%s ahead: the revocation %s does not win", ahead, revoked.Stamp)
			}
			drain(t, s, drained, 0)
			if _, err := peer.Merge(overTheWire(t, s)); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestAuditRecordsWallClockTimesEvenAfterTheClockIsSetBack(t *testing.T) {
	m := newSkewedClock(time.Hour)
	s := storeAt(t, m)
	drain(t, s, drained, 0)
	m.set(0)
	if _, _, err := s.Revoke(drained, "ann", "", nil); err != nil {
		t.Fatal(err)
	}
	m.set(time.Hour)
	drain(t, s, drained, 0)
	entries, err := s.Audit(m.now().Add(-time.Minute), 10, "")
	if err != nil || len(entries) != 2 {
		t.Errorf("the last minute has %d entries (%v), want 2", len(entries), err)
	}
	if entries, _ = s.Audit(time.Time{}, 10, ""); len(entries) != 3 || entries[1].At.Sub(m.now()) > -50*time.Minute {
		t.Errorf("the entries are %v, want 3, with the second an hour earlier", entries)
	}
}

func storeAt(t *testing.T, m *skewedClock) *Store {
	t.Helper()
	_, db := open(t, filepath.Join(t.TempDir(), "db"))
	s, err := NewStore(db, Options{Now: m.now})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// runningStore returns a store whose Run runs until the test ends.
func runningStore(t *testing.T, m *skewedClock) *Store {
	t.Helper()
	s := storeAt(t, m)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	return s
}

// overTheWire encodes and decodes all records of s, as replication to another server does.
func overTheWire(t *testing.T, s *Store) []Override {
	t.Helper()
	b, err := Encode(slices.Collect(s.Records(func(byte) bool { return true })))
	if err != nil {
		t.Fatal(err)
	}
	var raw []map[string]json.RawMessage
	if err := json.Unmarshal(b, &raw); err != nil || slices.ContainsFunc(raw, func(m map[string]json.RawMessage) bool { return m["Stamp"] == nil }) {
		t.Fatalf("the message is %s (%v), want a Stamp in every record", b, err)
	}
	list, err := Decode(b)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestExpiredOverrideIsLoggedOnce(t *testing.T) {
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "db"), 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var log bytes.Buffer
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	s, err := NewStore(db, Options{Now: func() time.Time { return now }, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = s.Edit(Edit{Key: Key{Service: "web", Endpoint: "10.0.0.1:80"}, Actor: "ann", Reason: "disk", Change: func(Override, bool) (Override, error) {
		return Override{State: Drain, Until: now.Add(time.Minute)}, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	for range 2 {
		now = now.Add(time.Hour)
		if err := s.Expire(); err != nil {
			t.Fatal(err)
		}
	}
	if got := log.String(); strings.Count(got, `msg="override expired" service=web endpoint=10.0.0.1:80 actor=ann since=2026-01-02T03:04:05.000Z reason=disk`) != 1 {
		t.Errorf("the log has %s, want one line about the expiry", got)
	}
}
