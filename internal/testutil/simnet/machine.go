package simnet

import (
	"context"
	"net/http/httptrace"
	"net/netip"
	"syscall"
	"time"
)

// Machine has one IP address, and runs processes.
type Machine struct {
	net  *Net
	addr netip.Addr

	isOff      bool
	isDiskFull bool
	loss       float64       // The share of packets to and from other machines that are dropped.
	delay      time.Duration // The longest additional delay of those packets.
	lastPort   uint16        // The source port of the latest connection.

	processes map[*Process]bool
	listeners map[string]*listener // By ip:port, or by the path of a Unix socket.
	udpPorts  map[netip.AddrPort]*gossipTransport
	halfOpen  map[netip.AddrPort]syn // The handshakes with this machine that are in progress, by source address.
}

// syn is the first packet of a TCP handshake.
type syn struct {
	to        netip.AddrPort
	arrivesAt time.Time
}

// AddMachine connects a running machine to the network.
func (n *Net) AddMachine(addr netip.Addr) *Machine {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := &Machine{
		net:       n,
		addr:      addr,
		processes: make(map[*Process]bool),
		listeners: make(map[string]*listener),
		udpPorts:  make(map[netip.AddrPort]*gossipTransport),
		halfOpen:  make(map[netip.AddrPort]syn),
	}
	n.machines[addr] = m
	return m
}

// route returns the machine that receives m's packets to addr, or nil.
func (m *Machine) route(addr netip.Addr) *Machine {
	if addr.IsLoopback() {
		return m
	}
	return m.net.machines[addr.Unmap()]
}

// Degrade makes the machine's network drop a share of its packets, and delay the others by up to the given time.
func (m *Machine) Degrade(loss float64, delay time.Duration) {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	m.loss = loss
	m.delay = delay
}

// SetDiskFull sets whether writes to the machine's disk fail.
func (m *Machine) SetDiskFull(isFull bool) {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	m.isDiskFull = isFull
}

// PowerOff ends all processes without sending another packet.
func (m *Machine) PowerOff() {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	m.isOff = true
	for p := range m.processes {
		for c := range p.conns {
			c.reset(syscall.ECONNRESET)
			time.AfterFunc(keepAliveIdle, c.peer.Probe)
		}
		p.kill()
	}
}

// PowerOn makes the machine answer again, with no process running.
func (m *Machine) PowerOn() {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	m.isOff = false
}

// Process owns sockets on a machine.
type Process struct {
	machine   *Machine
	isDead    bool
	conns     map[*Conn]bool
	listeners map[*listener]bool
}

// StartProcess returns a new process. It is dead from the start if the machine is off.
func (m *Machine) StartProcess() *Process {
	m.net.mu.Lock()
	defer m.net.mu.Unlock()
	p := &Process{machine: m, isDead: m.isOff, conns: make(map[*Conn]bool), listeners: make(map[*listener]bool)}
	m.processes[p] = true
	return p
}

// Kill closes the process's sockets, as the kernel does after SIGKILL. Its goroutines keep running until their owner
// cancels them, but can no longer use the network or the database.
func (p *Process) Kill() {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	p.kill()
}

func (p *Process) kill() {
	p.isDead = true
	for l := range p.listeners {
		l.close()
	}
	for c := range p.conns {
		c.close()
	}
	delete(p.machine.processes, p)
}

// Addr implements hostos.Simulator.
func (p *Process) Addr() netip.Addr { return p.machine.addr }

// ForbidRealDials implements hostos.Simulator. A dial that bypasses package hostos panics before it sends anything.
func (p *Process) ForbidRealDials(parent context.Context) context.Context {
	return httptrace.WithClientTrace(parent, &httptrace.ClientTrace{ConnectStart: func(_, address string) {
		panic("a simulated process is dialing " + address + " on the real network: dial through package hostos")
	}})
}

// DiskError implements hostos.Simulator.
func (p *Process) DiskError() error {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	switch {
	case p.isDead:
		return syscall.EIO
	case p.machine.isDiskFull:
		return syscall.ENOSPC
	default:
		return nil
	}
}

// RemoteAddrs implements hostos.Simulator.
func (p *Process) RemoteAddrs(endpoint netip.AddrPort) (remotes []netip.AddrPort, err error) {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	for owner := range p.machine.processes {
		for c := range owner.conns {
			isEstablished := c.readErr == nil
			if c.local == endpoint && isEstablished {
				remotes = append(remotes, c.remote)
			}
		}
	}
	for from, packet := range p.machine.halfOpen {
		if packet.to == endpoint && !time.Now().Before(packet.arrivesAt) {
			remotes = append(remotes, from)
		}
	}
	return remotes, nil
}
