package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

var faultRounds = story{buildFleet: (*world).buildFleet, playRound: (*world).playRound, rounds: roundsPerSeed}

// round is one or two faults, the activities during them, and the recovery.
type round struct {
	number  int
	beganAt time.Time
	faults  []*fault
	tasks   []<-chan struct{} // Everything that must finish before the recovery begins.

	lostDisks  []*server
	diskLostAt time.Time
	reported   map[string]bool // The known violations that have been counted.
	escaped    []*slot         // The containers that a rename has freed from their drains.
}

// agentReconnectLimit is how long after the rotation of the gossip key the servers remove the containers of absent agents.
const agentReconnectLimit = 30 * time.Second

// maxRotationTime is how long after a revocation the servers may remove the old gossip key
// (docs/machines.md).
const maxRotationTime = 2 * time.Minute

func (r *round) has(kind string) bool {
	return slices.ContainsFunc(r.faults, func(f *fault) bool { return f.kind == kind })
}

func (w *world) playRound() {
	w.sleep(w.plan.between(0, 8*time.Second))
	if w.plan.chance(0.3) || w.backup == nil {
		w.makeBackup()
	}
	w.round = round{number: w.round.number + 1, beganAt: time.Now(), faults: w.planFaults()}
	w.tracef("ROUND %d", w.round.number)
	for _, f := range w.round.faults {
		w.later(f.delay, func() { w.applyFault(f) })
	}
	for range 2 + w.plan.IntN(4) {
		// Most races are within seconds of the beginning or the end of a fault.
		f := pick(w.plan, w.round.faults)
		moment := f.delay + pick(w.plan, []time.Duration{0, 0, f.duration})
		offset := w.plan.between(-500*time.Millisecond, pick(w.plan, []time.Duration{2 * time.Second, 8 * time.Second}))
		w.later(moment+offset, pick(w.plan, activities)(w))
	}
	w.awaitTasks()
	w.repeatLostWrites()
	w.awaitRecovery()
	for _, m := range w.machines {
		if m.isRevoked && !w.hasStopped {
			w.sleep(agentReconnectLimit)
			w.readmit(m)
			w.awaitRecovery()
		}
	}
}

func (w *world) later(delay time.Duration, task func()) {
	w.round.tasks = append(w.round.tasks, w.spawn(func() {
		w.sleep(delay)
		task()
	}))
}

func (w *world) awaitTasks() {
	for i := 0; i < len(w.round.tasks); i++ { // A task may add further tasks.
		w.await(w.round.tasks[i])
	}
}

// allowedFaultKinds returns the kinds that -faults allows, each as often as its weight says.
func allowedFaultKinds() (kinds []faultKind) {
	for _, kind := range faultKinds {
		if *faultsFlag == "" || slices.Contains(strings.Split(*faultsFlag, ","), kind.name) {
			kinds = append(kinds, slices.Repeat([]faultKind{kind}, kind.weight)...)
		}
	}
	return kinds
}

func (w *world) planFaults() (faults []*fault) {
	kinds := allowedFaultKinds()
	wanted := 1 + w.plan.IntN(2)
	for attempt := 0; len(faults) < wanted && attempt < 20; attempt++ {
		kind := pick(w.plan, kinds)
		f := &fault{kind: kind.name, delay: w.plan.between(time.Second, 6*time.Second), duration: w.planDuration()}
		if kind.plan(w, f) && !slices.ContainsFunc(faults, f.conflictsWith) {
			faults = append(faults, f)
		}
	}
	if len(faults) == 0 {
		w.t.Skipf("this fleet cannot have the faults %s", *faultsFlag)
	}
	return faults
}

func (w *world) planDuration() time.Duration {
	switch draw := w.plan.Float64(); {
	case draw < 0.45:
		return w.plan.between(100*time.Millisecond, 2500*time.Millisecond)
	case draw < 0.88:
		return w.plan.between(2500*time.Millisecond, 20*time.Second)
	default:
		return lastingFault
	}
}

func (f *fault) conflictsWith(other *fault) bool {
	sharesVictim := slices.ContainsFunc(f.victims, other.affects)
	isSameSwitch := f.kind == other.kind || (f.stopsProcesses && other.stopsProcesses)
	return f.isAlone || other.isAlone || (sharesVictim && isSameSwitch)
}

func (w *world) applyFault(f *fault) {
	w.tracef("FAULT %s", f)
	w.tally.faults++
	w.count("faults: " + f.kind)
	f.beganAt = time.Now()
	for _, a := range w.apps {
		if f.harmsApps && f.affects(a.machine) {
			a.isSteady = false
		}
	}
	f.begin()
	w.sleep(f.duration)
	if f.isOutage && f.duration >= lastingFault {
		w.outageHasLasted(f)
	}
	if f.end != nil {
		w.tracef("REPAIR %s", f)
		f.end()
	}
	f.endedAt = time.Now()
	// A server that was away while the old key was being removed repeats the removal when it returns.
	affectsServer := slices.ContainsFunc(f.victims, func(m *machine) bool { return m.server != nil })
	if affectsServer && f.beganAt.Before(w.lockOutEndsAt.Add(agentReconnectLimit)) {
		w.lockOutEndsAt = latestOf(w.lockOutEndsAt, f.endedAt.Add(afterServerStart+agentReconnectLimit))
	}
}

// activities lists what applications and operators do during a round. Each function makes its choices with world.plan,
// and returns the task that acts on them.
var activities = []func(*world) func(){
	planStop, planStop, planStop, planStop, planRetirement, planCrash, planTakeover, planDrain, planDrain, planSplit,
	planRoute, planReload, planSecondRegistrar,
}

// isAvailable reports whether an activity may act on the application.
func (a *app) isAvailable() bool { return a.isRunning() && !a.isStopping }

// mayBeStopped reports whether an activity may drain the application, or change its registrant.
func (a *app) mayBeStopped() bool { return a.isAvailable() && !a.isChanging }

func planStop(w *world) func() {
	s := pick(w.plan, w.slots)
	pause := w.plan.between(0, 3*time.Second)
	return func() {
		if a := s.app; a.mayBeStopped() {
			w.stopApp(a)
			w.sleep(pause)
			w.startApp(s, s.machine.lowestFreePort())
		}
	}
}

func planRetirement(w *world) func() {
	s := pick(w.plan, filter(w.slots, func(s *slot) bool { return s.kind.usesHTTP() }))
	return func() {
		if a := s.app; a.mayBeStopped() {
			w.retireApp(a)
		}
	}
}

func planCrash(w *world) func() {
	s := pick(w.plan, w.slots)
	pause := w.plan.between(0, 3*time.Second)
	return func() {
		if a := s.app; a.isAvailable() {
			w.endApp(a)
			w.sleep(pause)
			w.startApp(s, a.addr.Port())
		}
	}
}

// planReload runs two instances at one address. If the new one crashes, the old one is stopped afterwards.
func planReload(w *world) func() {
	reloadingKinds := []appKind{renewing, holding, throughAgent}
	s := pick(w.plan, filter(w.slots, func(s *slot) bool { return slices.Contains(reloadingKinds, s.kind) }))
	overlap := w.plan.between(500*time.Millisecond, 12*time.Second)
	crashes := w.plan.chance(0.5)
	pause := pick(w.plan, []time.Duration{time.Second, silentInstanceTime + time.Second})
	return func() {
		if a := s.app; a.mayBeStopped() && !w.reloadApp(a, overlap, crashes) {
			w.restartAfter(a, pause)
		}
	}
}

// planSecondRegistrar starts another registrar for an application, and stops that registrar soon afterwards.
func planSecondRegistrar(w *world) func() {
	s := pick(w.plan, filter(w.slots, func(s *slot) bool { return s.kind == withRegistrar }))
	killsPrevious := w.plan.chance(0.7)
	beforeStart, beforeStop := w.plan.between(0, time.Second), w.plan.between(0, 5*time.Second)
	return func() {
		if a := s.app; a.mayBeStopped() {
			w.addRegistrar(a, killsPrevious, beforeStart)
			w.restartAfter(a, beforeStop)
		}
	}
}

// restartAfter waits, and then drains an application and starts it again.
func (w *world) restartAfter(a *app, pause time.Duration) {
	w.sleep(pause)
	if a.mayBeStopped() {
		w.stopApp(a)
		w.startApp(a.slot, a.machine.lowestFreePort())
	}
}

// planTakeover lets two applications of different services crash, and come back on each other's ports.
func planTakeover(w *world) func() {
	first := pick(w.plan, w.slots)
	second := pick(w.plan, filter(first.machine.slots, func(s *slot) bool { return s.service != first.service }))
	pause := pick(w.plan, []time.Duration{10 * time.Millisecond, 2 * time.Second})
	return func() {
		a, b := first.app, second.app
		if a.isAvailable() && b.isAvailable() {
			w.endApp(a)
			w.endApp(b)
			w.sleep(pause)
			w.startApp(first, b.addr.Port())
			w.startApp(second, a.addr.Port())
		}
	}
}

// planDrain undoes an earlier drain if there is one, so that the services keep most of their endpoints.
func planDrain(w *world) func() {
	s := pick(w.plan, w.slots)
	waits := w.plan.chance(0.7)
	return func() {
		for _, r := range w.operator.records {
			if r.settled == drained && !r.isWritten {
				w.setRecord(r, absent, waits)
				return
			}
		}
		if s.app.isAvailable() {
			w.setRecord(w.drainRecord(s.app.target()), drained, waits)
		}
	}
}

func planSplit(w *world) func() {
	percent := pick(w.plan, []string{"20", "80", absent})
	waits := w.plan.chance(0.7)
	return func() { w.setRecord(w.operator.split, percent, waits) }
}

func planRoute(w *world) func() {
	service := pick(w.plan, append([]string{absent}, services...))
	waits := w.plan.chance(0.7)
	return func() { w.setRecord(w.operator.route, service, waits) }
}

func (r *round) describeFaults() string {
	var b strings.Builder
	for _, f := range r.faults {
		fmt.Fprintf(&b, "  %s\n", f)
	}
	return b.String()
}
