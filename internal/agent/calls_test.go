package agent

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestCallsOutageIsOverdueAfterTwoMinutesAndEndsOnlyByRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isDown atomic.Bool
		table := newTable(Options{AreCallsDown: func(context.Context) bool { return isDown.Load() }})
		go table.watchCalls(t.Context())
		after := func(d time.Duration) agentproto.CallsOutage {
			time.Sleep(d)
			synctest.Wait()
			return table.machineReport(time.Now()).CallsOutage
		}
		for range 2 { // The second outage gets a grace period of its own.
			isDown.Store(true)
			first := after(119 * time.Second)
			if first.Since.IsZero() || first.Overdue {
				t.Errorf("within two minutes, the outage is %+v", first)
			}
			<-table.changed
			for _, wait := range []time.Duration{10 * time.Second, 24 * time.Hour} {
				if got := after(wait); !got.Overdue || !got.Since.Equal(first.Since) {
					t.Errorf("%s later, the outage is %+v", wait, got)
				}
			}
			<-table.changed
			isDown.Store(false)
			if got := after(callsCheckInterval); got != (agentproto.CallsOutage{}) {
				t.Errorf("after the recovery, the outage is %+v", got)
			}
		}
	})
}
