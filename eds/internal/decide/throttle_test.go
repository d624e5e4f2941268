package decide

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyWhatIsUrgentIsHeardRightAfterASnapshotOfACrowd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		signal := make(<-chan struct{})
		var c snapshotThrottle
		c.start(throttleThreshold)
		if registered, probed := c.mute(signal, signal); registered == nil || probed == nil {
			t.Error("changes wait although few are registered")
		}
		began := time.Now()
		for range 3 { // urgent ones do not prolong it
			c.start(100_000)
			time.Sleep(100 * time.Millisecond)
		}
		if registered, probed := c.mute(signal, signal); registered != nil || probed != nil || c.whileActive(signal) == nil {
			t.Error("what is heard is not just what is urgent")
		}
		if <-c.done; time.Since(began) != 400*time.Millisecond {
			t.Errorf("the rest takes %s", time.Since(began))
		}
	})
}
