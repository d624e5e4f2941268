package sim

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/joinclient"
)

// This file holds the seeds in which an operator releases one version after another, and seldom cleans up. The operator
// carries on whatever has happened, as a script would, so the plan does not depend on any outcome.

var releases = story{buildFleet: (*world).buildReleaseFleet, playRound: (*world).playRelease, rounds: 4}

// releaseFaults are the kinds of fault that happen between the steps of a release.
var releaseFaults = []string{
	"restart", "kill", "power-cut", "reboot", "fleet-reboot", "lost-disk", "partition", "agent-restart", "envoy-restart",
}

// buildReleaseFleet creates a small fleet, in which one crash or drain can empty a version, and in which the ten minutes
// that a ramp needs to finish take little CPU time.
func (w *world) buildReleaseFleet() {
	w.hasCA = w.seed%4 == 0
	for range 1 + w.seed%2 {
		w.addServer()
	}
	w.addReleaseMachines()
	w.addEnvoy(w.plan.chance(0.5))
	for _, s := range w.planVersion() {
		w.addSlot(s)
	}
}

// addReleaseMachines adds the operator, and two machines that each have a container of pinnedService.
func (w *world) addReleaseMachines() {
	for i := 1; i <= 2; i++ {
		m := w.addMachine(fmt.Sprint("web-", i), 10+i, joinclient.Upstream)
		w.addSlot(&slot{machine: m, kind: inContainer, service: pinnedService, release: "1", containerName: pinnedService})
	}
	o := newOperator(w.addMachine("laptop", 31, joinclient.Operator))
	o.split = o.add(canaryRecord(o.canaries))
	o.pin = o.add(w.pinRecord())
	w.operator = o
}

// planVersion returns the slots of the next version of splitService.
func (w *world) planVersion() []*slot {
	var kinds []appKind
	for range pick(w.plan, []int{1, 2, 2, 3}) {
		kinds = append(kinds, pick(w.plan, []appKind{inContainer, inContainer, inContainer, inContainer, holding, withLibrary}))
	}
	return w.newVersion(kinds...)
}

// newVersion raises the version, and returns its slots. They are spread over the machines that have an agent.
func (w *world) newVersion(kinds ...appKind) (slots []*slot) {
	w.lastRelease++
	machines := filter(w.machines, func(m *machine) bool { return m.hasAgent })
	for i, kind := range kinds {
		m := machines[(w.lastRelease+i)%len(machines)]
		s := &slot{machine: m, kind: kind, service: splitService, release: strconv.Itoa(w.lastRelease)}
		if kind == inContainer {
			s.containerName = fmt.Sprintf("%s-%s-%d", s.service, s.release, i+1)
		}
		slots = append(slots, s)
	}
	return slots
}

func (w *world) removeSlot(s *slot) {
	isSlot := func(other *slot) bool { return other == s }
	w.slots = slices.DeleteFunc(w.slots, isSlot)
	s.machine.slots = slices.DeleteFunc(s.machine.slots, isSlot)
}

func (w *world) slotsOf(service string) []*slot {
	return filter(w.slots, func(s *slot) bool { return s.service == service })
}

func (w *world) runsVersion(version string) bool {
	return slices.ContainsFunc(w.slotsOf(splitService), func(s *slot) bool { return s.release == version })
}

// step does one thing, and waits until the fleet has converged. The invariants treat each step as a round.
func (w *world) step(name string, action func()) {
	if w.hasStopped {
		return
	}
	w.round = round{number: w.round.number + 1, beganAt: time.Now()}
	w.tracef("ROUND %d: %s", w.round.number, name)
	action()
	w.awaitTasks()
	w.awaitRecovery()
}

// playRelease releases one version, under whatever overrides the earlier releases have left.
func (w *world) playRelease() {
	next := w.planVersion()
	pick(w.plan, []func(*world, []*slot){
		(*world).releaseWithRamp, (*world).releaseWithRamp, (*world).releaseWithRamp, (*world).releaseWithSplit,
		(*world).releaseAtOnce, (*world).releaseAtOnce,
	})(w, next)
	w.playMishap()
	if w.plan.chance(0.25) {
		w.removeOverride()
	}
}

// releaseAtOnce starts the new version and stops the others, in either order.
func (w *world) releaseAtOnce(next []*slot) {
	stopsFirst := w.plan.chance(0.3)
	if stopsFirst {
		w.stopOtherVersions(next[0].release)
	}
	w.startVersion(next)
	if !stopsFirst {
		w.stopOtherVersions(next[0].release)
	}
}

func (w *world) releaseWithSplit(next []*slot) {
	c := &canary{version: next[0].release, percent: pick(w.plan, []float64{25, 25, 50, 75, 100})}
	if w.plan.chance(0.4) {
		c.against = strconv.Itoa(w.lastRelease - 1)
	}
	w.startVersion(next)
	w.step("split", func() { w.setCanary(c) })
	w.playMishap()
	if w.plan.chance(0.5) && w.runsVersion(c.version) {
		w.stopOtherVersions(c.version)
	}
}

// releaseWithRamp follows docs/releases.md, except that its operator may skip the first step, and may
// stop the old version although the ramp was rolled back.
func (w *world) releaseWithRamp(next []*slot) {
	version := next[0].release
	if w.plan.chance(0.4) {
		w.step("keep the new version out", func() { w.setCanary(&canary{version: version}) })
	}
	w.startVersion(next)
	w.startRamp(version)
	switch draw := w.plan.Float64(); {
	case draw < 0.25:
		w.crash(pick(w.plan, next))
	case draw < 0.55:
		w.playMishap()
	}
	isRolledBackByHand := w.plan.chance(0.2)
	if isRolledBackByHand {
		w.step("roll back", func() { w.steerRamp("back") })
		w.playMishap()
	} else {
		w.awaitLastStep()
	}
	keepsOldVersion := w.plan.chance(0.2) || (isRolledBackByHand && w.plan.chance(0.6))
	if keepsOldVersion || !w.runsVersion(version) {
		return
	}
	w.stopOtherVersions(version)
	if w.plan.chance(0.4) {
		playCrash(w)
	}
	// Waiting takes as much CPU time as the rest of a seed, so it happens at most once.
	if w.plan.chance(0.6) && !w.hasAwaitedFinish {
		w.awaitFinish()
	}
}

func (w *world) startVersion(slots []*slot) {
	w.step("start version "+slots[0].release, func() {
		if c := w.settledCanary(); c != nil && c.version != slots[0].release {
			w.count("releases under a leftover split: " + c.describeState())
		}
		for _, s := range slots {
			w.addSlot(s)
			w.startApp(s, s.machine.lowestFreePort())
		}
	})
}

func (w *world) stopOtherVersions(version string) {
	w.step("stop all versions but "+version, func() {
		for _, s := range w.slotsOf(splitService) {
			if s.release != version {
				w.stopApp(s.app)
				w.removeSlot(s)
			}
		}
		if c := w.settledCanary(); c != nil && c.version == version && c.isRampAtWhole() {
			w.count("ramps at 100% whose old version has stopped")
		}
	})
}

func (w *world) startRamp(version string) {
	w.step("ramp", func() { w.setCanary(&canary{version: version, isRamp: true}) })
}

// awaitLastStep continues a ramp that a fault has paused.
func (w *world) awaitLastStep() {
	w.step("wait for the ramp's last step", func() {
		if c := w.settledCanary(); c != nil && c.progress.State == "paused" {
			w.steerRamp("go")
		}
		w.sleep(time.Duration(len(rampShares)-1) * rampStepTime)
	})
}

// awaitFinish lets the time pass after which a ramp must have finished. The callers pause meanwhile, to save CPU time.
func (w *world) awaitFinish() {
	w.step("wait for the ramp to finish", func() {
		c := w.settledCanary()
		if c == nil || !c.isRampAtWhole() {
			return
		}
		var service client.Service
		w.must(w.ask(w.servers[0], "/edsservice/"+splitService, &service))
		isOther := func(h client.Host) bool {
			isLeaving := h.State == "draining" || h.State == "left"
			return h.Tags.Further["version"] != c.version && !isLeaving
		}
		if service.Served == 0 || slices.ContainsFunc(service.Hosts, isOther) {
			return
		}
		w.hasAwaitedFinish = true
		w.areCallersIdle = true
		w.sleep(finishTime + time.Second)
		w.areCallersIdle = false
		w.rampShouldHaveFinished(c)
	})
}

// removeOverride removes one of the overrides that are set.
func (w *world) removeOverride() {
	choice := w.plan.Int()
	w.step("remove an override", func() {
		if set := filter(w.operator.records, func(r *record) bool { return r.settled != absent }); len(set) > 0 {
			w.setRecord(set[choice%len(set)], absent, false)
		}
	})
}

func (w *world) playMishap() {
	if w.hasStopped { // The service may have no slots.
		return
	}
	pick(w.plan, []func(*world){
		playCrash, playCrash, playCrashForGood, playFault, playFault, playFault, playContainerDrain, playContainerDrain,
		playMachineDrain, playPin,
	})(w)
}

func playCrash(w *world) { w.crash(pick(w.plan, w.slotsOf(splitService))) }

func (w *world) crash(s *slot) {
	pause := w.plan.between(time.Second, 5*time.Second)
	w.step("crash", func() {
		c := w.settledCanary()
		if c != nil && c.isRampAtWhole() && !slices.ContainsFunc(w.healthyApps(splitService), c.isInOtherGroup) {
			w.count("crashes under a ramp at 100% that has no other version: " + c.describeState())
		}
		w.endApp(s.app)
		w.sleep(pause)
		w.startApp(s, s.app.addr.Port())
	})
}

// playCrashForGood lets the copies of one version crash, and starts none of them again. One survives if no other version
// runs.
func playCrashForGood(w *world) {
	all := w.slotsOf(splitService)
	version := pick(w.plan, all).release
	victims := filter(all, func(s *slot) bool { return s.release == version })
	if len(victims) == len(all) {
		victims = victims[1:]
	}
	w.step("crash for good", func() {
		for _, s := range victims {
			w.endApp(s.app)
			w.removeSlot(s)
			w.hasAbandonedApps = true
		}
	})
}

func playFault(w *world) { w.playOneFault(releaseFaults) }

// playOneFault plays a round that has a fault of one of the named kinds, and nothing else.
func (w *world) playOneFault(names []string) {
	kinds := filter(allowedFaultKinds(), func(kind faultKind) bool { return slices.Contains(names, kind.name) })
	if len(kinds) == 0 {
		return
	}
	kind := pick(w.plan, kinds)
	f := &fault{kind: kind.name, duration: w.plan.between(100*time.Millisecond, 20*time.Second)}
	if kind.plan(w, f) {
		w.step("fault", func() {
			w.round.faults = []*fault{f}
			w.applyFault(f)
		})
	}
}

func playContainerDrain(w *world) {
	containers := filter(w.slotsOf(splitService), func(s *slot) bool { return s.kind == inContainer })
	if len(containers) == 0 {
		return
	}
	s := pick(w.plan, containers)
	w.step("drain a container", func() { w.setRecord(w.containerDrain(s), drained, true) })
	w.mayRename(s)
}

func playMachineDrain(w *world) {
	s := pick(w.plan, w.slotsOf(pinnedService))
	w.step("drain a machine", func() { w.setRecord(w.machineDrain(s.machine), drained, true) })
	w.mayRename(s)
}

func playPin(w *world) {
	s := pick(w.plan, w.slotsOf(pinnedService))
	w.step("pin", func() { w.setRecord(w.operator.pin, s.fullName(), false) })
	w.mayRename(s)
}

// mayRename renames a container, or its machine, or neither.
func (w *world) mayRename(s *slot) {
	switch w.plan.IntN(3) {
	case 0:
		w.step("rename a container", func() { w.renameContainer(s) })
	case 1:
		w.step("rename a machine", func() { w.renameMachine(s.machine) })
	}
}
