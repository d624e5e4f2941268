package agent

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	callsCheckInterval = 5 * time.Second
	// callsGracePeriod is how long the Envoy for calls may be down before that is a problem.
	callsGracePeriod = 2 * time.Minute
)

// watchCalls keeps the state of the Envoy of rollcall init --calls in the machine's report, until ctx is done.
//
// The agent does this instead of the EDS servers, because only the machine knows whether the user has turned calls off. The
// servers therefore need to remember nothing, and a machine that is removed takes its finding with it.
func (t *endpointTable) watchCalls(ctx context.Context) {
	var downSince time.Time
	for backoff.Sleep(ctx, callsCheckInterval) == nil {
		if !t.opts.AreCallsDown(ctx) {
			downSince = time.Time{}
			t.setCallsOutage(agentproto.CallsOutage{})
			continue
		}
		if downSince.IsZero() {
			downSince = time.Now()
		}
		t.setCallsOutage(agentproto.CallsOutage{Since: downSince.UTC(), Overdue: time.Since(downSince) >= callsGracePeriod})
	}
}

func (t *endpointTable) setCallsOutage(outage agentproto.CallsOutage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if outage != t.callsOutage {
		t.callsOutage = outage
		t.changed.Set()
	}
}
