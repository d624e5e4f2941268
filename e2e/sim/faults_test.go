package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

// faultKinds lists the faults. A kind's plan function chooses the victims with world.plan, and fills in the fault. It
// returns false if the fleet cannot have such a fault.
var faultKinds = []faultKind{
	{name: "restart", weight: 3, plan: planRestart},
	{name: "kill", weight: 3, plan: planKill},
	{name: "power-cut", weight: 4, plan: planPowerCut},
	{name: "reboot", weight: 2, plan: planReboot},
	{name: "fleet-reboot", weight: 1, plan: planFleetReboot},
	{name: "lost-disk", weight: 2, plan: planLostDisk},
	{name: "full-disk", weight: 2, plan: planFullDisk},
	{name: "partition", weight: 7, plan: planPartition},
	{name: "bad-network", weight: 2, plan: planBadNetwork},
	{name: "agent-restart", weight: 3, plan: planAgentRestart},
	{name: "envoy-restart", weight: 1, plan: planEnvoyRestart},
	{name: "revocation", weight: 2, plan: planRevocation},
	{name: "restore", weight: 2, plan: planRestore},
}

type faultKind struct {
	name   string
	weight int // How often it is drawn, relative to the others.
	plan   func(*world, *fault) bool
}

// The times that the manual gives for recovering from a fault (docs/failures.md, "When an EDS server fails",
// and docs/backup.md).
const (
	afterPartition   = 15 * time.Second
	afterServerStart = 30 * time.Second
	afterRestore     = 2 * time.Minute
)

const (
	// lastingFault is long enough for the status to report any outage.
	lastingFault = 50 * time.Second
	minBootTime  = 5 * time.Second
)

type fault struct {
	kind     string
	text     string
	delay    time.Duration // From the start of the round.
	duration time.Duration
	// begin applies the fault, and end repairs it. Both may wait, and end may be nil.
	begin, end func()

	victims []*machine // The machines that it affects.
	cutFrom []*machine // For a partition: the machines that the victim cannot exchange packets with.
	// stopsProcesses is set if it stops or starts processes on its victims. Two such faults never share a victim.
	stopsProcesses bool
	// harmsApps is set if the applications on its victims may rightly be taken out of service.
	harmsApps bool
	// isOutage is set if `rollcall status` must report it when it lasts.
	isOutage bool
	// recovery is how long after its end changes may still fail to reach Envoys. It is zero if it does not hinder them.
	recovery time.Duration
	isAlone  bool // It is never combined with another fault.

	beganAt, endedAt time.Time
}

func (f *fault) String() string {
	return fmt.Sprintf("%s: %s, for %s", f.kind, f.text, f.duration.Round(time.Millisecond))
}

func (f *fault) affects(m *machine) bool { return slices.Contains(f.victims, m) }

func (f *fault) separates(victim, other *machine) bool {
	return f.affects(victim) && slices.Contains(f.cutFrom, other)
}

func (f *fault) isActive() bool { return !f.beganAt.IsZero() && f.endedAt.IsZero() }

func planRestart(w *world, f *fault) bool {
	s := planServerFault(w, f)
	f.text = "the server on " + s.machine.name + " is stopped"
	f.begin = func() { w.stopServer(s) }
	return true
}

func planKill(w *world, f *fault) bool {
	s := planServerFault(w, f)
	f.text = "the server on " + s.machine.name + " is killed"
	f.isOutage = true
	f.begin = func() { s.process.kill() }
	return true
}

func planLostDisk(w *world, f *fault) bool {
	s := planServerFault(w, f)
	f.text = "the server on " + s.machine.name + " crashes and loses its data"
	f.isOutage = true
	f.begin = func() {
		s.process.kill()
		w.loseDisk(s)
	}
	return true
}

// planServerFault chooses a server, and starts it again when the fault ends.
func planServerFault(w *world, f *fault) *server {
	s := pick(w.plan, w.servers)
	f.victims = []*machine{s.machine}
	f.stopsProcesses = true
	f.recovery = afterServerStart
	f.end = func() { w.startServer(s) }
	return s
}

func planFullDisk(w *world, f *fault) bool {
	m := pick(w.plan, w.servers).machine
	f.text = "the disk of " + m.name + " is full"
	f.victims = []*machine{m}
	f.isOutage = true
	f.begin = func() { m.net.SetDiskFull(true) }
	f.end = func() { m.net.SetDiskFull(false) }
	return true
}

// pickVictim chooses a server's machine half of the time.
func (w *world) pickVictim() *machine {
	if w.plan.chance(0.5) {
		return pick(w.plan, w.servers).machine
	}
	return pick(w.plan, filter(w.fleetMachines(), func(m *machine) bool { return m.server == nil }))
}

func (w *world) fleetMachines() []*machine {
	return filter(w.machines, func(m *machine) bool { return m != w.operator.machine })
}

func planPowerCut(w *world, f *fault) bool {
	m := planBoot(w, f)
	f.text = m.name + " loses power" + f.text
	f.isOutage = m.server != nil || m.envoy != nil || m.hasAgent
	f.begin = func() { w.powerOff(m) }
	return true
}

func planReboot(w *world, f *fault) bool {
	m := planBoot(w, f)
	f.text = m.name + " shuts down" + f.text
	f.begin = func() {
		// Like systemd, this stops the processes in no particular order. The applications do not drain.
		var exits []<-chan struct{}
		for _, p := range m.processes {
			if p.exited == nil {
				p.kill()
				continue
			}
			p.terminate()
			exits = append(exits, p.exited)
		}
		w.await(exits...)
		w.sleep(100 * time.Millisecond)
		w.powerOff(m)
	}
	return true
}

// planBoot chooses a machine, and boots it when the fault ends. Its agent may start much later than its containers.
func planBoot(w *world, f *fault) *machine {
	m := w.pickVictim()
	f.victims = []*machine{m}
	f.stopsProcesses = true
	f.harmsApps = true
	f.duration = max(f.duration, minBootTime)
	f.recovery = afterPartition
	if m.server != nil {
		f.recovery = afterServerStart
	}
	var agentDelay time.Duration
	if m.hasAgent && w.plan.chance(0.5) {
		agentDelay = lastingFault
		f.text = " and its agent starts late"
	}
	f.end = func() { w.round.tasks = append(w.round.tasks, w.spawn(func() { w.boot(m, agentDelay) })) }
	return m
}

func planFleetReboot(w *world, f *fault) bool {
	f.text = "every machine loses power"
	f.victims = w.fleetMachines()
	f.stopsProcesses = true
	f.harmsApps = true
	f.duration = max(f.duration, minBootTime)
	f.recovery = afterServerStart
	f.begin = func() {
		for _, m := range f.victims {
			w.powerOff(m)
		}
	}
	f.end = func() {
		var boots []<-chan struct{}
		for _, m := range f.victims {
			boots = append(boots, w.spawn(func() {
				w.sleep(m.dice.between(0, 10*time.Second))
				w.boot(m, 0)
			}))
		}
		w.await(boots...)
	}
	return true
}

func planPartition(w *world, f *fault) bool {
	m := w.pickVictim()
	others := filter(w.machines, func(other *machine) bool { return other != m })
	far := others
	switch shape := w.plan.IntN(6); {
	case m.server == nil || shape < 3:
	case shape == 3:
		far = filter(others, func(other *machine) bool { return other.server != nil })
	case shape == 4:
		far = filter(others, func(other *machine) bool { return other.server == nil && len(other.slots) > 0 })
	default: // The server keeps its Envoys and the operator.
		far = filter(others, func(other *machine) bool { return other.server != nil || len(other.slots) > 0 })
	}
	farText := "all machines"
	if len(far) < len(others) {
		farText = namesOf(far)
	}
	f.cutFrom = far
	direction := pick(w.plan, []string{"to and from", "to and from", "to", "from"})
	f.text = fmt.Sprintf("%s loses all packets %s %s", m.name, direction, farText)
	f.victims = []*machine{m}
	f.harmsApps = true
	f.isOutage = m.server != nil || m.envoy != nil || m.hasAgent
	f.duration = max(f.duration, time.Second)
	f.recovery = afterPartition
	var repairs []func()
	f.begin = func() {
		here, there := []*simnet.Machine{m.net}, networksOf(far)
		if direction != "from" {
			repairs = append(repairs, w.net.Block(here, there))
		}
		if direction != "to" {
			repairs = append(repairs, w.net.Block(there, here))
		}
	}
	f.end = func() {
		for _, repair := range repairs {
			repair()
		}
	}
	return len(far) > 0
}

func namesOf(machines []*machine) string {
	var names []string
	for _, m := range machines {
		names = append(names, m.name)
	}
	return strings.Join(names, ", ")
}

func networksOf(machines []*machine) (networks []*simnet.Machine) {
	for _, m := range machines {
		networks = append(networks, m.net)
	}
	return networks
}

func planBadNetwork(w *world, f *fault) bool {
	m := w.pickVictim()
	loss := pick(w.plan, []float64{0, 0.05, 0.3})
	delay := pick(w.plan, []time.Duration{20 * time.Millisecond, 300 * time.Millisecond})
	f.text = fmt.Sprintf("%s loses %.0f%% of its packets, and the others take up to %s", m.name, 100*loss, delay)
	f.victims = []*machine{m}
	f.harmsApps = true
	f.recovery = afterPartition
	f.begin = func() { m.net.Degrade(loss, delay) }
	f.end = func() { m.net.Degrade(0, 0) }
	return true
}

func planAgentRestart(w *world, f *fault) bool {
	m := pick(w.plan, filter(w.machines, func(m *machine) bool { return m.hasAgent }))
	f.victims = []*machine{m}
	f.stopsProcesses = true
	f.end = func() { w.startAgent(m) }
	if w.plan.chance(0.3) {
		f.text = "the agent on " + m.name + " is stopped"
		f.begin = func() {
			m.agent.terminate()
			w.await(m.agent.exited)
		}
		return true
	}
	f.text = "the agent on " + m.name + " is killed"
	f.isOutage = true
	f.begin = func() { m.agent.kill() }
	return true
}

func planEnvoyRestart(w *world, f *fault) bool {
	e := pick(w.plan, w.envoys)
	f.text = "the Envoy on " + e.machine.name + " is killed"
	f.victims = []*machine{e.machine}
	f.stopsProcesses = true
	f.begin = func() { e.process.kill() }
	f.end = func() { w.startEnvoy(e) }
	return true
}

// planRevocation leaves the machine running. It joins again after the fleet has converged without it.
func planRevocation(w *world, f *fault) bool {
	m := pick(w.plan, filter(w.machines, func(m *machine) bool { return m.server == nil && len(m.slots) > 0 }))
	f.text = m.name + " is revoked"
	f.victims = []*machine{m}
	f.stopsProcesses = true
	f.harmsApps = true
	f.duration = 0
	f.begin = func() { w.revoke(m) }
	return w.hasCA
}

// planRestore follows docs/backup.md for the loss of every EDS server.
func planRestore(w *world, f *fault) bool {
	f.text = "all servers lose their data, and eds-1 is restored from a backup"
	for _, s := range w.servers {
		f.victims = append(f.victims, s.machine)
	}
	f.stopsProcesses = true
	f.isAlone = true
	f.recovery = afterRestore
	f.begin = func() {
		for _, s := range w.servers {
			s.process.kill()
			w.loseDisk(s)
		}
		w.expectBackup()
	}
	f.end = func() {
		w.restoreBackup()
		w.startServer(w.servers[0])
		w.round.tasks = append(w.round.tasks, w.spawn(w.finishRestore))
	}
	return true
}
