package sim

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/joinclient"
	"github.com/rollcall-fleet/rollcall/internal/sys/hostos"
	"github.com/rollcall-fleet/rollcall/internal/testutil/simnet"
)

type machine struct {
	name string
	addr netip.Addr
	net  *simnet.Machine
	role joinclient.Role
	dir  joinclient.Dir // Empty unless the fleet has its own CA.

	// dice makes the machine's own choices, such as the order of its applications at a boot. They then do not depend on
	// how goroutines were scheduled, so a seed plays out in nearly the same way each time.
	dice dice

	server   *server // May be nil.
	envoy    *envoy  // May be nil.
	slots    []*slot
	hasAgent bool
	// agentName is the name that its agent announces. It differs from name once the machine has been renamed.
	agentName string

	isOff          bool
	bootedAt       time.Time
	isRevoked      bool
	processes      []*process
	engine         *engine  // Nil unless the machine has an agent.
	agent          *process // The latest run of the agent. May be nil.
	agentStartedAt time.Time
}

// addMachine gives the machine an address in a range that is reserved for documentation.
func (w *world) addMachine(name string, lastByte int, role joinclient.Role) *machine {
	addr := netip.AddrFrom4([4]byte{198, 51, 100, byte(lastByte)})
	m := &machine{name: name, agentName: name, addr: addr, net: w.net.AddMachine(addr), role: role}
	m.dice = dice{rand.New(rand.NewPCG(w.seed, 100+uint64(lastByte)))}
	if w.hasCA {
		m.dir = joinclient.Dir(filepath.Join(w.dir, name))
	}
	w.machines = append(w.machines, m)
	return m
}

func (m *machine) at(port uint16) netip.AddrPort { return netip.AddrPortFrom(m.addr, port) }

// boot powers a machine on and starts everything on it. The applications start in a random order, so they may get each
// other's ports. If agentDelay is not zero, boot returns only after that time, when it has started the agent.
func (w *world) boot(m *machine, agentDelay time.Duration) {
	w.tracef("%s boots", m.name)
	m.isOff = false
	m.bootedAt = time.Now()
	m.net.PowerOn()
	if w.hasCA {
		w.startRenewing(m)
	}
	if m.server != nil && !m.server.process.isRunning() {
		w.startServer(m.server)
	}
	if m.envoy != nil {
		w.startEnvoy(m.envoy)
	}
	if m.hasAgent {
		w.startEngine(m)
	}
	for _, i := range m.dice.Perm(len(m.slots)) {
		w.startApp(m.slots[i], m.lowestFreePort())
	}
	if m.hasAgent {
		w.sleep(agentDelay)
		w.startAgent(m)
	}
}

func (w *world) powerOff(m *machine) {
	w.tracef("%s is off", m.name)
	m.isOff = true
	m.net.PowerOff()
	for _, p := range m.processes {
		p.kill()
	}
	m.processes = nil
}

// process is one run of a program.
type process struct {
	name    string
	machine *machine
	net     *simnet.Process
	// ctx carries the simulated operating system. It is cancelled when the process is asked to stop, or is killed.
	ctx              context.Context
	terminate        context.CancelFunc
	logger           *slog.Logger
	exited           <-chan struct{} // Nil unless the process was started with runProcess.
	endedAt          time.Time
	hasExitedCleanly bool // It has ended, and was not killed.
	isDead           atomic.Bool
	warnings         atomic.Int64 // The number of warnings that it has logged.
}

func (w *world) newProcess(m *machine, name string) *process {
	p := &process{name: name, machine: m, net: m.net.StartProcess()}
	p.ctx, p.terminate = context.WithCancel(hostos.Simulated(p.net).Context(context.Background()))
	p.logger = processLog{w.trace, p}.logger()
	m.processes = append(slices.DeleteFunc(m.processes, func(p *process) bool { return !p.isRunning() }), p)
	if m.isOff {
		p.kill()
	}
	return p
}

// runProcess starts a process that exits when main returns.
func (w *world) runProcess(m *machine, name string, main func(*process)) *process {
	p := w.newProcess(m, name)
	p.exited = w.spawn(func() {
		defer p.kill()
		main(p)
		p.hasExitedCleanly = p.isRunning()
	})
	return p
}

// kill is SIGKILL. The process's goroutines go on to shut down, but nothing that they do has any effect.
func (p *process) kill() {
	if p.isDead.Swap(true) {
		return
	}
	p.endedAt = time.Now()
	p.net.Kill()
	p.terminate()
}

// isRunning may be called on nil.
func (p *process) isRunning() bool { return p != nil && !p.isDead.Load() }
