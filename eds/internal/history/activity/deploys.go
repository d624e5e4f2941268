package activity

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

// maxPause is the longest time between an old process going and its successor coming, in either order, and between two
// steps of one deploy.
const maxPause = 5 * time.Minute

// maxRestartPause is the same for a process that stopped and one of the same version at another address. After a longer pause,
// the service was more likely scaled down and up again.
const maxRestartPause = time.Minute

// step is a part of a deploy. Either a process replaces another, or it adds a version alongside those that run.
type step struct {
	old       *run // Nil if nothing was replaced.
	successor *run
	from      []string // The version of old, or else the versions that were running.
}

// left returns when the old process went. Without an old process, the step has no duration.
func (s step) left() time.Time {
	if s.old == nil {
		return s.successor.arrived()
	}
	return s.old.went
}

// begin leaves out a crash before the step, which is an event of its own.
func (s step) begin() time.Time {
	if s.old != nil && s.old.crashed && !s.old.stopped {
		return s.successor.arrived()
	}
	return cmpx.Earlier(s.left(), s.successor.arrived())
}

func (s step) end() time.Time { return cmpx.Later(s.left(), s.successor.arrived()) }

func (s step) isAfterFailure() bool {
	return s.old != nil && !s.old.stopped && s.old.version == s.successor.version
}

// findDeploys returns the deploys of one service. Its runs must be in the order of their beginning. The unrecorded runs
// only show which other versions were running.
func findDeploys(runs, unrecorded []*run) []client.Deploy {
	var deploys []*deploy
	var latest *deploy
	all := slices.Concat(unrecorded, runs)
	for _, s := range findSteps(runs, all) {
		if latest == nil || !latest.continuesWith(s) {
			latest = newDeploy(s)
			deploys = append(deploys, latest)
		}
		latest.add(s)
	}
	list := make([]client.Deploy, len(deploys))
	for i, d := range deploys {
		list[i] = d.Deploy
		if d.Replaced > 0 {
			list[i].Alongside = otherVersionsAt(d.End, d.To, all)
		}
	}
	return list
}

// otherVersionsAt returns the versions other than the given one that were serving just after a time, sorted.
func otherVersionsAt(at time.Time, version string, all []*run) (versions []string) {
	for _, r := range all {
		isServing := !r.starting && !r.arrived().After(at) && (!r.hasEnded() || r.went.After(at))
		if isServing && r.version != version && r.version != "" {
			versions = append(versions, r.version)
		}
	}
	slices.Sort(versions)
	return slices.Compact(versions)
}

// findSteps returns the steps in the order of time. Each new process gets the first role that fits, so that a machine that
// is off does not take the successor of another machine's deploy:
//
//	The new process replaces                       Unless
//	the process that had its address
//	a process that crashed before it came          it has another version or machine, or another has stopped since
//	a process that stopped, or one on its machine
//	a process that failed on another machine       that machine is off, and the new process adds a version
//	nothing, but adds a version                    a reboot only brought it back
func findSteps(runs, all []*run) []step {
	steps := matchSuccessors(runs, func(old, r *run) bool { return old.address == r.address })
	stops := unreplacedStops(runs)
	steps = append(steps, matchSuccessors(runs, func(old, r *run) bool { return isRestartOf(old, r, stops) })...)
	steps = append(steps, matchSuccessors(runs, func(old, r *run) bool { return old.stopped || old.machine == r.machine })...)
	steps = append(steps, matchSuccessors(runs, func(old, r *run) bool {
		return !old.silent || len(versionsJoinedBy(r, all)) == 0
	})...)
	for _, r := range runs {
		if !r.isUnmatchedNewcomer() || r.cameInReboot {
			continue
		}
		if from := versionsJoinedBy(r, all); len(from) > 0 {
			r.addsVersion = true
			steps = append(steps, step{successor: r, from: from})
		}
	}
	slices.SortStableFunc(steps, func(a, b step) int { return a.left().Compare(b.left()) })
	return steps
}

// unreplacedStops returns the times at which a process stopped that has no successor yet, sorted.
func unreplacedStops(runs []*run) (times []time.Time) {
	for _, r := range runs {
		if r.stopped && !r.isReplaced {
			times = append(times, r.went)
		}
	}
	slices.SortFunc(times, time.Time.Compare)
	return times
}

// isRestartOf reports whether r looks like old, which crashed, starting again on another port. If another process stopped
// between the two, r more likely replaces that one.
func isRestartOf(old, r *run, stops []time.Time) bool {
	if old.stopped || old.machine != r.machine || old.version != r.version {
		return false
	}
	next, _ := slices.BinarySearchFunc(stops, old.went, time.Time.Compare)
	return next == len(stops) || !stops[next].Before(r.came)
}

// versionsJoinedBy returns the versions that were running when r added its own. It returns nil if r added none, because it
// has no version, never passed its check, or was not the first of its version.
func versionsJoinedBy(r *run, all []*run) []string {
	if r.version == "" || r.starting {
		return nil
	}
	var versions []string
	at := r.arrived()
	for _, other := range all {
		wasRunning := other.arrived().Before(at) && (!other.hasEnded() || other.went.After(at))
		switch {
		case !wasRunning:
		case other.version != r.version:
			versions = append(versions, other.version)
		case !other.starting:
			return nil
		}
	}
	return versions
}

// matchSuccessors pairs the runs that are still unmatched. It takes them in the order of time, so that a rolling deploy is
// matched step by step.
func matchSuccessors(runs []*run, isAllowed func(old, r *run) bool) []step {
	var departed, candidates []*run
	for _, r := range runs {
		if r.hasEnded() && !r.returns && !r.isReplaced {
			departed = append(departed, r)
		}
		if r.isUnmatchedNewcomer() {
			candidates = append(candidates, r)
		}
	}
	slices.SortStableFunc(departed, byEnd)

	var steps []step
	for _, old := range departed {
		if old.starting && !old.isSuccessor {
			continue // A failed attempt that took nobody's place leaves no place to take.
		}
		for len(candidates) > 0 && old.went.Sub(candidates[0].came) > maxPause {
			candidates = candidates[1:]
		}
		if i := chooseSuccessor(old, candidates, isAllowed); i >= 0 {
			old.isReplaced, candidates[i].isSuccessor = true, true
			steps = append(steps, step{old, candidates[i], []string{old.version}})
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
		if old.isRolledBack && r.version != old.version {
			continue // The service had already left that version, so its stop is an event of its own.
		}
		// What a reboot brings back replaces nothing, unless it comes back in another version.
		isRebooted := old.wentInReboot || r.cameInReboot
		switch {
		case r.version != old.version && old.wentInReboot == r.cameInReboot:
			return i
		case sameVersion < 0 && !isRebooted && isLateEnough(old, r) && !isSiblingOfFailed(old, r) && !isScaledUpAgain(old, r):
			sameVersion = i
		}
	}
	return sameVersion
}

// isSiblingOfFailed reports whether r was already running at another address when old failed, so it cannot be its restart.
func isSiblingOfFailed(old, r *run) bool {
	return old.crashed && !old.stopped && old.version == r.version && old.address != r.address && r.came.Before(old.went)
}

// isScaledUpAgain reports whether r came too long after old stopped to be part of the same operation.
func isScaledUpAgain(old, r *run) bool {
	return old.stopped && old.version == r.version && old.address != r.address && r.came.Sub(old.went) > maxRestartPause
}

// isLateEnough reports whether r began closer to the end of old than to its beginning. Otherwise the two were siblings,
// and the end of old only scaled the service down.
func isLateEnough(old, r *run) bool { return r.came.Sub(old.came) > old.went.Sub(r.came) }

type deploy struct {
	client.Deploy
	brought map[*run]bool
}

func newDeploy(first step) *deploy {
	return &deploy{
		Service:      first.successor.service,
		Begin:        first.begin(),
		To:           first.successor.version,
		AfterFailure: first.isAfterFailure(),
		brought:      make(map[*run]bool),
	}
}

// continuesWith reports whether s belongs to d. Replacing a process that d brought begins the next deploy, except in a
// crash loop, which would otherwise fill the list.
func (d *deploy) continuesWith(s step) bool {
	isSameKind := s.successor.version == d.To && s.isAfterFailure() == d.AfterFailure
	isNextDeploy := d.brought[s.old] && !d.AfterFailure
	return isSameKind && !isNextDeploy && s.begin().Sub(d.End) <= maxPause
}

func (d *deploy) add(s step) {
	d.Begin = cmpx.Earlier(d.Begin, s.begin())
	d.End = cmpx.Later(d.End, s.end())
	if s.old != nil {
		d.Replaced++
	}
	d.brought[s.successor] = true
	for _, version := range s.from {
		if i, listed := slices.BinarySearch(d.From, version); !listed && version != "" {
			d.From = slices.Insert(d.From, i, version)
		}
	}
}
