package override

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/database/databasetest"
)

// manualClock advances by a second whenever it is read, so that the writes of several stores have a clear order.
type manualClock struct{ now time.Time }

func (c *manualClock) read() time.Time {
	c.now = c.now.Add(time.Second)
	return c.now
}

// setState edits the endpoint's state in the same way as a PATCH request to the API.
func setState(t *testing.T, s *Store, actor string, state State) {
	t.Helper()
	_, _, err := s.Edit(Edit{Key: drained, Actor: actor, Change: func(was Override, exists bool) (Override, error) {
		if exists && was.State == state {
			return was, ErrUnchanged
		}
		return Override{State: state, Revoked: state == ""}, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
}

func syncBothWays(t *testing.T, a, b *Store) {
	t.Helper()
	for _, pair := range [][2]*Store{{a, b}, {b, a}} {
		if _, err := pair[1].Merge(slices.Collect(pair[0].Records(func(byte) bool { return true }))); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRepeatedWriteChangesNeitherTheETagNorTheAuditLog(t *testing.T) {
	s, _ := open(t, filepath.Join(t.TempDir(), "db"))
	for _, state := range []State{"", Drain, ""} {
		setState(t, s, "ann", state)
		before, _ := s.Get(drained.ID())
		audit, tag := auditSummary(t, s), s.ServiceETag(drained.Service)
		setState(t, s, "bob", state)
		after, active := s.Get(drained.ID())
		if active != (state != "") || (active && (after.Actor != "ann" || after.Since != before.Since || after.ETag() != before.ETag())) {
			t.Errorf("state %q: the override was %+v and is %+v, want no change", state, before, after)
		}
		if auditSummary(t, s) != audit || s.ServiceETag(drained.Service) != tag {
			t.Errorf("state %q: the service's ETag or the audit log has changed:\n%s", state, auditSummary(t, s))
		}
	}
}

func TestLastWriteWinsEvenIfItChangedNothingOnAStaleServer(t *testing.T) {
	for name, tt := range map[string]struct {
		stale, missed, want State
		lead                time.Duration // How far the clock of the stale server is ahead.
		missedIsLater       bool
	}{
		"drain":                            {stale: Drain, missed: "", want: Drain},
		"undrain":                          {stale: "", missed: Drain, want: ""},
		"a later write still wins":         {stale: Drain, missed: "", want: "", missedIsLater: true},
		"a later write beats a fast clock": {stale: Drain, missed: "", want: "", missedIsLater: true, lead: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			clock, staleDB := &manualClock{time.Now()}, databasetest.New(t)
			openStale := func() *Store {
				s, err := NewStore(staleDB, Options{
					Now:       func() time.Time { return clock.read().Add(tt.lead) },
					ClockLead: func() (time.Duration, bool) { return tt.lead, true },
				})
				if err != nil {
					t.Fatal(err)
				}
				return s
			}
			stale := openStale()
			other, err := NewStore(databasetest.New(t), Options{Now: clock.read})
			if err != nil {
				t.Fatal(err)
			}
			setState(t, other, "ann", tt.stale)
			syncBothWays(t, other, stale)
			if !tt.missedIsLater {
				setState(t, other, "ann", tt.missed)
			}
			setState(t, stale, "bob", tt.stale)
			if tt.missedIsLater {
				setState(t, other, "ann", tt.missed)
			}
			stale = openStale() // The repetition has to survive a restart.
			syncBothWays(t, other, stale)
			for _, s := range []*Store{other, stale} {
				if o := s.Newest(drained); o.State != tt.want || (o.Actor == "ann") != tt.missedIsLater {
					t.Errorf("the override is %+v, want the state %q", o, tt.want)
				}
			}
		})
	}
}
