package activity

import (
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

const (
	// maxSpread is how long a machine may take to stop all its endpoints, or to start them. systemd waits 90 s for a unit.
	maxSpread = 2 * time.Minute

	// A machine that is empty for less than this has only restarted its applications.
	minAbsence = 15 * time.Second
)

// absence is a period in which a machine had no endpoint.
type absence struct {
	from, to time.Time
	went     []*run // The runs that ended just before it.
	returned []*run // The runs that took their places, matched by service.
}

// findReboots returns the reboots of one machine, and marks the runs that they explain. upSince is the time since which
// the machine has certainly had an endpoint, or zero.
func findReboots(machine string, runs []*run, upSince time.Time) []client.Reboot {
	var reboots []client.Reboot
	for _, a := range findAbsences(runs) {
		hasSurvivor := !upSince.IsZero() && upSince.Before(a.from)
		if hasSurvivor || !a.isReboot() {
			continue
		}
		for _, r := range a.went {
			r.wentInReboot = true
		}
		for _, r := range a.returned {
			r.cameInReboot = true
		}
		reboots = append(reboots, a.view(machine))
	}
	return reboots
}

// findAbsences returns the gaps between runs, which must be in the order of their beginning.
func findAbsences(runs []*run) []absence {
	var absences []absence
	var lastWent time.Time
	first := 0 // The index of the first run after the previous gap.
	for i, r := range runs {
		if i > 0 && r.came.After(lastWent) {
			absences = append(absences, newAbsence(runs[first:i], runs[i:], lastWent))
			first = i
		}
		if !r.hasEnded() {
			break
		}
		if r.went.After(lastWent) {
			lastWent = r.went
		}
	}
	return absences
}

func newAbsence(before, after []*run, from time.Time) absence {
	a := absence{from: from, to: after[0].came}
	missing := make(map[string]int) // By service.
	for _, r := range before {
		if from.Sub(r.went) <= maxSpread && !isReplacedAmong(r, before) {
			a.went = append(a.went, r)
			missing[r.service]++
		}
	}
	for _, r := range after {
		if r.came.Sub(a.to) > maxSpread || len(a.returned) == len(a.went) {
			break
		}
		if missing[r.service] > 0 {
			a.returned = append(a.returned, r)
			missing[r.service]--
		}
	}
	return a
}

// isReplacedAmong reports whether r had a successor before the machine went. That is a run of its service that began
// closer to the end of r than to its beginning, and outlived it.
func isReplacedAmong(r *run, runs []*run) bool {
	return slices.ContainsFunc(runs, func(other *run) bool {
		return other.service == r.service && other.went.After(r.went) && isLateEnough(r, other)
	})
}

// isReboot tells a reboot from a deploy or a crash that emptied the machine. The first case that applies wins:
//
//	The absence                                           Reboot
//	is not followed by any of the same services           no
//	includes a machine that stopped answering             yes
//	began with a shutdown that the agent announced        yes
//	is followed by the same processes                     no
//	is followed only by other versions                    no
//	is of one service, which did not shut down normally   no
//	none of these                                         if it lasted long enough
func (a absence) isReboot() bool {
	switch {
	case len(a.returned) == 0:
		return false
	case slices.ContainsFunc(a.went, func(r *run) bool { return r.silent || r.shutDown }):
		return true
	case a.hasSameProcesses():
		return false
	case !slices.ContainsFunc(a.returned, a.hadVersionOf):
		return false
	case a.isCrashOfOneService():
		return false
	default:
		return a.to.Sub(a.from) >= minAbsence
	}
}

// isCrashOfOneService leaves out several services, because a reboot that stops the agent first looks like a crash of all.
func (a absence) isCrashOfOneService() bool {
	return len(a.services()) == 1 && !slices.ContainsFunc(a.went, func(r *run) bool { return r.stopped })
}

func (a absence) hasSameProcesses() bool {
	return !slices.ContainsFunc(a.returned, func(r *run) bool { return !r.isReturn })
}

func (a absence) hadVersionOf(r *run) bool {
	return slices.ContainsFunc(a.went, func(old *run) bool { return old.service == r.service && old.version == r.version })
}

func (a absence) services() []string {
	return slices.Sorted(maps.Keys(groupBy(a.went, func(r *run) string { return r.service })))
}

func (a absence) view(machine string) client.Reboot {
	return client.Reboot{
		Machine:       machine,
		Begin:         slices.MinFunc(a.went, byEnd).went,
		End:           slices.MaxFunc(a.returned, byArrival).arrived(),
		Went:          len(a.went),
		Returned:      len(a.returned),
		Services:      a.services(),
		SameProcesses: a.hasSameProcesses(),
	}
}

func byEnd(a, b *run) int     { return a.went.Compare(b.went) }
func byArrival(a, b *run) int { return a.arrived().Compare(b.arrived()) }
