package reconcile

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// errorBaseline holds a service's request counters at the start of a ramp's step.
type counted struct {
	step   int
	before map[netip.AddrPort]loadstats.Ended
}

// checkErrorRate returns a reason to roll back if too many requests to the ramped group fail, and otherwise "". It
// checks both the last few seconds and, for services with little traffic, the whole step.
func (r *Ramps) errors(s registry.Service, ramp override.Ramp) string {
	ended := r.Ended(s.Name, time.Now())
	since, known := r.counted[ramp.Stamp]
	if !known || since.step != ramp.Position.Step {
		since = counted{ramp.Position.Step, ended}
		r.counted[ramp.Stamp] = since
	}
	var lately, all [2]split.Requests // Index 0 is the ramped group, and 1 is all other endpoints.
	for h := range s.EachServed() {
		of, n, was := 1, ended[h.Addr], since.before[h.Addr]
		if ramp.Split.GroupOf(ramp.Split.TagValue(&h.Endpoint)) == 0 {
			of = 0
		}
		if n.AllDone < was.AllDone { // The counters were reset because all clients had disconnected.
			was = loadstats.Ended{}
		}
		done, failed := n.AllDone-was.AllDone, n.AllFailed-min(was.AllFailed, n.AllFailed)
		all[of] = all[of].Plus(done, failed)
		lately[of] = lately[of].Plus(min(n.Done, done), min(n.Failed, failed))
	}
	for _, of := range [][2]split.Requests{lately, all} {
		if ramp.Split.Ramp.IsFailing(of[0], of[1]) {
			return fmt.Sprintf("%d of its last %d requests failed", of[0].Failed, of[0].Done)
		}
	}
	return ""
}
