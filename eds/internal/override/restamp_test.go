package override

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
)

// A server has stored overrides while its clock was ahead, and starts again with the right time. The other
// one takes nothing that is stamped more than a day ahead, as all do in earlier versions.
func TestStoredStampsComeBackOnceTheClocksAgree(t *testing.T) {
	for _, ahead := range []time.Duration{25 * time.Hour, 10 * 365 * 24 * time.Hour} {
		t.Run(ahead.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, db := open(t, filepath.Join(t.TempDir(), "db"))
				m, agree := newMachine(0), atomic.Bool{}
				opts := Options{Now: m.now, ClocksAgree: func(time.Duration) bool { return agree.Load() }}
				restarted := func() *Store {
					s, err := NewStore(db, opts)
					if err != nil {
						t.Fatal(err)
					}
					return s
				}
				s, other := restarted(), storeAt(t, newMachine(0))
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
					t.Errorf("%s is corrected by a clock that no other server confirms", at)
				}
				agree.Store(true)
				if err := s.Expire(); err != nil {
					t.Fatal(err)
				}
				exchange(t, s, other)
				for _, s := range []*Store{s, restarted(), other} {
					list, _ := s.Active()
					if len(list) != 2 || list[0].Key != drained || !rampOf(t, s).Course.Paused {
						t.Fatalf("the active overrides are %+v", list)
					}
					if list[0].Since.After(m.now()) || list[0].EndsAt(m.now()).Sub(m.now()) > time.Hour+expiryTolerance {
						t.Errorf("at %s an hour's drain says since %s until %s", m.now(), list[0].Since, list[0].EndsAt(m.now()))
					}
				}
				for _, way := range [][2]*Store{{s, other}, {other, s}} {
					o := drain(t, way[0], ended, 0)
					exchange(t, s, other)
					if now := way[1].Newest(ended); now.Stamp != o.Stamp {
						t.Errorf("a later override, %s, does not replace %s", o.Stamp, now.Stamp)
					}
				}
			})
		})
	}
}

func TestOverridesThatEndedByAWrongClockAreInForceAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMachine(0)
		s := runningStore(t, m)
		drain(t, s, drained, 50*time.Minute)
		inForce := func(when string, want int) {
			t.Helper()
			time.Sleep(wallClockPollInterval)
			synctest.Wait()
			if list, _ := s.Active(); len(list) != want {
				t.Errorf("%s %d are in force, want %d", when, len(list), want)
			}
		}
		m.set(10 * 24 * time.Hour)
		inForce("ahead", 0)
		m.set(0)
		inForce("with the right time", 1)
		m.set(-time.Hour) // before it was made
		inForce("behind", 1)
		m.set(0)
		time.Sleep(50 * time.Minute)
		inForce("after its end", 0)
	})
}
