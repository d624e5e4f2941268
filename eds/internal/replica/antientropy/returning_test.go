package antientropy

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func (s *server) pin(t *testing.T, lasts time.Duration) override.Override {
	t.Helper()
	o, _, err := s.Edit(override.Edit{Key: override.Key{Service: "shop"}, Change: func(o override.Override, _ bool) (override.Override, error) {
		o.Mode = override.Pin
		if lasts > 0 {
			o.For, o.Until = lasts, s.now().Add(lasts)
		}
		return o, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// The third server has never known the pin, like one that joined later or that has deleted its tombstone.
func TestPinThatEndedStaysEndedWhenAServerReturnsAfter40Days(t *testing.T) {
	const day = 24 * time.Hour
	for name, tt := range map[string]struct {
		lasts      time.Duration
		replacedBy time.Duration // The duration of a pin that replaces the first. If it is zero, the first is revoked.
	}{
		"it was revoked":                     {},
		"it was revoked, and expired lately": {lasts: 35 * day},
		"its replacement has expired":        {lasts: 60 * day, replacedBy: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 3, func(w *cluster) {
				stayed, returning := w.servers[0], w.servers[1]
				pin := stayed.pin(t, tt.lasts)
				if _, err := returning.Merge([]override.Override{pin}); err != nil {
					t.Fatal(err)
				}
				if tt.replacedBy > 0 {
					stayed.pin(t, tt.replacedBy)
				} else if _, _, err := stayed.Revoke(pin.Key, "ann", "", nil); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second)
				for _, s := range w.servers {
					s.ahead.Store(int64(40 * day))
					if err := s.Expire(); err != nil {
						t.Fatal(err)
					}
				}
				w.meet(true)
				time.Sleep(3 * time.Second)
				w.agree(0, time.Second)
				before, _ := w.traffic()
				time.Sleep(10 * time.Second)
				if sent, _ := w.traffic(); sent-before > 33 { // Each of three pairs compares one digest a second.
					t.Errorf("the servers sent %d messages in 10 s", sent-before)
				}
			})
		})
	}
}
