package activity

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// maxPause is the longest time between an old process going and its successor coming, in either order, and between two
// steps of one deploy.
const maxPause = 5 * time.Minute

// replacement is one step of a deploy.
type replacement struct{ old, successor *run }

func (r replacement) begin() time.Time { return earlier(r.old.went, r.successor.arrived()) }
func (r replacement) end() time.Time   { return later(r.old.went, r.successor.arrived()) }

func (r replacement) isAfterFailure() bool {
	return !r.old.stopped && r.old.version == r.successor.version
}

// findDeploys returns the deploys of one service. Its runs must be in the order of their beginning.
func findDeploys(runs []*run) []client.Deploy {
	var deploys []*deploy
	var latest *deploy
	for _, step := range findReplacements(runs) {
		if latest == nil || !latest.continuesWith(step) {
			latest = newDeploy(step)
			deploys = append(deploys, latest)
		}
		latest.add(step)
	}
	list := make([]client.Deploy, len(deploys))
	for i, d := range deploys {
		list[i] = d.Deploy
	}
	return list
}

// findReplacements gives each process that went a successor, if there is one. A process that failed can at first be
// replaced only on its own machine, because a machine that is off would otherwise take the successor of another's deploy.
func findReplacements(runs []*run) []replacement {
	steps := matchSuccessors(runs, func(old, r *run) bool { return old.stopped || old.machine == r.machine })
	steps = append(steps, matchSuccessors(runs, func(old, _ *run) bool { return !old.stopped })...)
	slices.SortStableFunc(steps, func(a, b replacement) int { return byEnd(a.old, b.old) })
	return steps
}

// matchSuccessors pairs the runs that are still unmatched. It takes them in the order of time, so that a rolling deploy is
// matched step by step.
func matchSuccessors(runs []*run, isAllowed func(old, r *run) bool) []replacement {
	var departed, candidates []*run
	for _, r := range runs {
		if r.hasEnded() && !r.returns && !r.isReplaced {
			departed = append(departed, r)
		}
		if !r.came.IsZero() && !r.isReturn && !r.isSuccessor {
			candidates = append(candidates, r)
		}
	}
	slices.SortStableFunc(departed, byEnd)

	var steps []replacement
	for _, old := range departed {
		if old.starting && !old.isSuccessor {
			continue // A failed attempt that took nobody's place leaves no place to take.
		}
		for len(candidates) > 0 && old.went.Sub(candidates[0].came) > maxPause {
			candidates = candidates[1:]
		}
		if i := chooseSuccessor(old, candidates, isAllowed); i >= 0 {
			old.isReplaced, candidates[i].isSuccessor = true, true
			steps = append(steps, replacement{old, candidates[i]})
			candidates = slices.Delete(candidates, i, i+1)
		}
	}
	return steps
}

// chooseSuccessor returns the index of the first candidate with another version, or else of the first that can have
// replaced old, or -1.
func chooseSuccessor(old *run, candidates []*run, isAllowed func(old, r *run) bool) int {
	sameVersion := -1
	for i, r := range candidates {
		if r.came.Sub(old.went) > maxPause {
			break
		}
		outlivesOld := !r.hasEnded() || r.went.After(old.went)
		if !r.came.After(old.came) || !outlivesOld || !isAllowed(old, r) {
			continue
		}
		// What a reboot brings back replaces nothing, unless it comes back in another version.
		isRebooted := old.wentInReboot || r.cameInReboot
		switch {
		case r.version != old.version && old.wentInReboot == r.cameInReboot:
			return i
		case sameVersion < 0 && !isRebooted && isLateEnough(old, r):
			sameVersion = i
		}
	}
	return sameVersion
}

// isLateEnough reports whether r began closer to the end of old than to its beginning. Otherwise the two were siblings,
// and the end of old only scaled the service down.
func isLateEnough(old, r *run) bool { return r.came.Sub(old.came) > old.went.Sub(r.came) }

type deploy struct {
	client.Deploy
	brought map[*run]bool
}

func newDeploy(first replacement) *deploy {
	return &deploy{
		Deploy: client.Deploy{
			Service:      first.old.service,
			Begin:        first.begin(),
			To:           first.successor.version,
			AfterFailure: first.isAfterFailure(),
		},
		brought: make(map[*run]bool),
	}
}

// continuesWith reports whether step belongs to d. Replacing a process that d brought begins the next deploy, except in a
// crash loop, which would otherwise fill the list.
func (d *deploy) continuesWith(step replacement) bool {
	isSameKind := step.successor.version == d.To && step.isAfterFailure() == d.AfterFailure
	isNextDeploy := d.brought[step.old] && !d.AfterFailure
	return isSameKind && !isNextDeploy && step.begin().Sub(d.End) <= maxPause
}

func (d *deploy) add(step replacement) {
	d.Begin = earlier(d.Begin, step.begin())
	d.End = later(d.End, step.end())
	d.Replaced++
	d.brought[step.successor] = true
	if i, listed := slices.BinarySearch(d.From, step.old.version); !listed && step.old.version != "" {
		d.From = slices.Insert(d.From, i, step.old.version)
	}
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }
func later(a, b time.Time) time.Time   { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
