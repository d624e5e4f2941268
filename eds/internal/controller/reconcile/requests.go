package reconcile

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/split"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/release"
)

// rampWatch holds the evidence about the group to which a ramp shifts traffic. Each step is judged afresh.
type rampWatch struct {
	step      int
	stepBegan time.Time // Zero for the step at which the watch began.
	hasWaited bool      // A step has had to wait for more evidence.
	group     release.Watch
	// The group's endpoints, each compared with all others. One that hangs does not show in the group's sum.
	endpoints map[netip.AddrPort]*release.Watch
}

// requestVerdict is what the requests say about a ramp. Its reasons for a rollback are empty if there are none.
type requestVerdict struct {
	errors, hang string
	isDoubtful   bool // The next step is due, but must wait for more evidence.
}

// judgeRequests adds the latest request counts to a ramp's watch, and returns the verdict.
func (r *Ramps) judgeRequests(s registry.Service, ramp override.Ramp) (verdict requestVerdict) {
	schedule, now := ramp.Split.Ramp, time.Now()
	abortsOnErrors := slices.Contains(schedule.AbortOn, split.AbortErrors)
	if !abortsOnErrors && !slices.Contains(schedule.AbortOn, split.AbortEndpoint) {
		return verdict
	}
	w := r.watchRequests(s, ramp, now)
	limit := schedule.MaxErrors.Percent() / 100
	terms := release.Terms{MaxErrors: limit, MaxErrorsAlone: limit}
	for ep := range s.EachServed() {
		if watch := w.endpoints[ep.Addr]; watch != nil && watch.Judge(terms, now) == release.Hangs {
			verdict.hang = fmt.Sprintf("endpoint %s hangs: %s", ep.Addr, watch.Evidence(release.Hangs))
		}
	}
	due, _ := schedule.Due(ramp.Course, ramp.Elapsed)
	terms.HasSettled = due > ramp.Position.Step
	switch w.group.Judge(terms, now) {
	case release.Hangs: // If all of the group's endpoints hang, each may look no worse than the others.
		verdict.hang = cmp.Or(verdict.hang, "the group hangs: "+w.group.Evidence(release.Hangs))
	case release.Fails:
		verdict.errors = w.group.Evidence(release.Fails)
	case release.Undecided:
		verdict.isDoubtful = abortsOnErrors && terms.HasSettled
	}
	// The schedule runs on while a step waits, so the later steps would otherwise be skipped without a test.
	w.hasWaited = w.hasWaited || verdict.isDoubtful
	if w.hasWaited && terms.HasSettled && w.step != split.RolledBack && now.Sub(w.stepBegan) < schedule.Steps[w.step].For {
		verdict.isDoubtful = true
	}
	return verdict
}

// watchRequests adds the latest request counts to a ramp's watch, and returns the watch.
func (r *Ramps) watchRequests(s registry.Service, ramp override.Ramp, now time.Time) *rampWatch {
	w := r.watches[ramp.Stamp]
	if w == nil {
		w = &rampWatch{step: ramp.Position.Step}
		r.watches[ramp.Stamp] = w
	}
	completed := r.Completed(s.Name, now)
	inGroup := make(map[netip.AddrPort]bool)
	for ep := range s.Each() {
		if ramp.Split.GroupOfEndpoint(&ep.Endpoint) == 0 { // Group 0 is the ramped group.
			inGroup[ep.Addr] = true
		}
	}
	var reading release.Reading
	for addr, n := range completed {
		if inGroup[addr] {
			reading.Own = reading.Own.Plus(n.Requests())
		} else {
			reading.Others = reading.Others.Plus(n.Requests())
		}
	}
	total := reading.Own.Plus(reading.Others)
	endpoints := make(map[netip.AddrPort]*release.Watch, len(inGroup))
	for addr := range inGroup {
		watch := w.endpoints[addr]
		if watch == nil {
			watch = new(release.Watch)
		}
		own := completed[addr].Requests()
		watch.Add(release.Reading{Own: own, Others: total.Minus(own)}, now)
		endpoints[addr] = watch
	}
	w.endpoints = endpoints
	// At 100%, the others' last requests of the previous step must not take the place of the limit.
	if ramp.CurrentSplit().IsRampAtWhole() {
		reading.Others = release.Requests{}
	}
	w.group.Add(reading, now)
	if w.step != ramp.Position.Step {
		w.step = ramp.Position.Step
		w.stepBegan = now
		w.group.Restart(now)
	}
	return w
}
