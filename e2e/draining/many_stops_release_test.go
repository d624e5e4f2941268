package draining

import (
	"runtime"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios/stops"
)

// Envoy's main thread acknowledges a drain and reports the load, while a slowed worker can still send a request. A stop may
// time out on so busy a machine, but one that rollcall confirms must lose nothing.
//
// The Go library is left out. It waits for no load report, so a slowed worker without a connection, which no drain can see,
// overtakes about one in a hundred of its stops.
func TestReleaseConfirmedStopsLoseNoRequestWithSlowedWorkers(t *testing.T) {
	harness.Alone(t)
	const stopsPerWay = 120
	o := stops.Options{
		Rollcall:  harness.Binary,
		Envoy:     harness.EnvoyPath,
		App:       must.Get(harness.Fixtures.GoProgram(t.Context(), "e2e/bench/peers/app"))(t),
		Dir:       t.TempDir(),
		Servers:   1,
		Parallel:  4,
		Pace:      5,
		Rate:      200,
		BusyLoops: 12 * min(runtime.NumCPU(), 16),
	}
	if harness.NeedsTwin(t) {
		o.Servers = 2
	}
	for range stopsPerWay {
		o.Ports = append(o.Ports, harness.FreePort(t))
	}
	for _, o.Way = range stops.Ways() {
		if o.Way.Name == "upstream" {
			continue
		}
		t.Run(o.Way.Name, func(t *testing.T) {
			r := must.Get(stops.Run(t.Context(), o))(t)
			t.Logf("%s\n%s", &r, strings.Join(r.Examples, "\n"))
			// Envoy's log leaves out records in a burst, so an unconfirmed stop may have lost more than it shows.
			if r.LostByConfirmed > 0 || (r.Lost > 0 && r.LostByUnconfirmed == 0) {
				t.Errorf("%d requests were lost, but not by an unconfirmed stop", r.Lost-r.LostByUnconfirmed)
			}
			if r.Unconfirmed > stopsPerWay/2 {
				t.Errorf("%d of %d stops were not confirmed, so the rest prove little", r.Unconfirmed, stopsPerWay)
			}
		})
	}
}
