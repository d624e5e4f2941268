package override

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
)

// A server stores overrides while its clock is ahead, and restarts with the correct time. Its peer rejects stamps that
// are more than a day ahead.
func TestFutureTimestampsAreCorrectedOnceTheServerClocksAgree(t *testing.T) {
	for _, ahead := range []time.Duration{25 * time.Hour, 10 * 365 * 24 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, db := open(t, filepath.Join(t.TempDir(), "db"))
				m, agree := newSkewedClock(0), atomic.Bool{}
				opts := Options{Now: m.now, ClocksAgree: func(time.Duration) bool { return agree.Load() }}
				restarted := func() *Store {
					s, err := NewStore(db, opts)
					if err != nil {
						t.Fatal(err)
					}
					return s
				}
				s, other := restarted(), storeAt(t, newSkewedClock(0))
				ended := Key{Service: "s", Endpoint: "10.0.0.2:80"}
				drain(t, s, ended, 0)
				exchange(t, s, other)
				time.Sleep(time.Second)
				m.set(ahead)
				drainFor(t, s, time.Hour)
				set(t, s, rampOverride())
				if err := s.ControlRamp(rampOf(t, s), false, split.Course{Paused: true}, "ann", ""); err != nil {
					t.Fatal(err)
				}
				if _, _, err := s.Revoke(ended, "ann", "", nil); err != nil {
					t.Fatal(err)
				}
				m.set(0)

				s = restarted()
				if at := s.Newest(drained).Stamp; !at.IsTooFarAhead(m.now()) {
					t.Errorf("the stamp was corrected to %s before another server confirmed the clock", at)
				}
				agree.Store(true)
				if err := s.Expire(); err != nil {
					t.Fatal(err)
				}
				exchange(t, s, other)
				for _, s := range []*Store{s, restarted(), other} {
					list, _ := s.Active()
					if len(list) != 2 || list[0].Key != drained || !rampOf(t, s).Course.Paused {
						t.Fatalf("the active overrides are %+v, want the drain and the paused ramp", list)
					}
					if list[0].Since.After(m.now()) || list[0].EndsAt(m.now()).Sub(m.now()) > time.Hour+expiryTolerance {
						t.Errorf("at %s, the drain lasts from %s to %s, want it started with at most an hour left", m.now(), list[0].Since, list[0].EndsAt(m.now()))
					}
				}
				for _, pair := range [][2]*Store{{s, other}, {other, s}} {
					o := drain(t, pair[0], ended, 0)
					exchange(t, s, other)
					if now := pair[1].Newest(ended); now.Stamp != o.Stamp {
						t.Errorf("a later override, %s, does not replace %s", o.Stamp, now.Stamp)
					}
				}
			})
		})
	}
}

func TestOverrideExpiredByAFastClockIsReactivatedWhenTheClockIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newSkewedClock(0)
		s := runningStore(t, m)
		drain(t, s, drained, 50*time.Minute)
		wantActive := func(when string, want int) {
			t.Helper()
			time.Sleep(wallClockPollInterval)
			synctest.Wait()
			if list, _ := s.Active(); len(list) != want {
				t.Errorf("%s, %d overrides are active, want %d", when, len(list), want)
			}
		}
		m.set(10 * 24 * time.Hour)
		wantActive("with the clock ahead", 0)
		m.set(0)
		wantActive("with the right time", 1)
		m.set(-time.Hour) // This is before the override was created.
		wantActive("with the clock behind", 1)
		m.set(0)
		time.Sleep(50 * time.Minute)
		wantActive("after the expiry time", 0)
	})
}
