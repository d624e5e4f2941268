package decide

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

func TestSnapshotsStopWaitingForASlowDiskAfterOneTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow, quick := make(chan struct{}), make(chan struct{})
		close(quick)
		var next <-chan struct{}
		l := &Loop{Store: func(*registry.Snapshot) <-chan struct{} { return next }}
		took := func() time.Duration {
			start := time.Now()
			l.persist(nil)
			return time.Since(start)
		}
		if d := took(); d != 0 {
			t.Errorf("waited for %s although nothing was written", d)
		}
		next = slow
		if d := took(); d != storeTimeout {
			t.Errorf("waited for %s, want %s", d, storeTimeout)
		}
		if d := took(); d != 0 {
			t.Errorf("waited for %s more although the disk is slow", d)
		}
		close(slow)
		next = quick
		took()
		next = make(chan struct{})
		if d := took(); d != storeTimeout {
			t.Errorf("waited for %s once the disk has caught up, want %s", d, storeTimeout)
		}
	})
}
