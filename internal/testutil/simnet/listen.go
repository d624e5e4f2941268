package simnet

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

const (
	backlogSize     = 256
	firstSourcePort = 32768
	synInterval     = time.Second // The delay before a lost SYN is repeated.
	maxSYNs         = 127         // Linux gives up after as many seconds.
)

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

type listener struct {
	process *Process
	address string
	addr    netip.AddrPort // The zero value for a Unix socket.
	backlog chan net.Conn
	closed  chan struct{}
}

// Listen implements hostos.Simulator, for the networks "tcp" and "unix". Port 0 selects a free port.
func (p *Process) Listen(network, address string) (net.Listener, error) {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	l, err := p.listen(network, address)
	if err != nil {
		return nil, err
	}
	return l, nil
}

func (p *Process) listen(network, address string) (*listener, error) {
	l := &listener{process: p, address: address, backlog: make(chan net.Conn, backlogSize), closed: make(chan struct{})}
	if network == "tcp" {
		addr, err := netip.ParseAddrPort(address)
		if err != nil {
			return nil, err
		}
		if addr.Port() == 0 {
			addr = netip.AddrPortFrom(addr.Addr(), p.machine.nextPort())
		}
		l.addr = addr
		l.address = addr.String()
	}
	switch {
	case p.isDead:
		return nil, opError("listen", syscall.ENETDOWN)
	case p.machine.listeners[l.address] != nil:
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	p.machine.listeners[l.address] = l
	p.listeners[l] = true
	return l, nil
}

func (m *Machine) nextPort() uint16 {
	m.lastPort = max(m.lastPort+1, firstSourcePort)
	return m.lastPort
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, opError("accept", net.ErrClosed)
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.process.machine.net.mu.Lock()
	defer l.process.machine.net.mu.Unlock()
	l.close()
	return nil
}

func (l *listener) close() {
	if !l.process.listeners[l] {
		return
	}
	delete(l.process.listeners, l)
	delete(l.process.machine.listeners, l.address)
	delete(l.process.machine.udpPorts, l.addr)
	close(l.closed)
	for {
		select {
		case c := <-l.backlog:
			c.(*Conn).close()
		default:
			return
		}
	}
}

// Dial implements hostos.Simulator, for the networks "tcp", "udp" and "unix". A TCP connection is a *Conn.
func (p *Process) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	to := netip.AddrPortFrom(loopback, 0)
	if network != "unix" {
		var err error
		if to, err = netip.ParseAddrPort(address); err != nil {
			return nil, opError("dial", err)
		}
	}
	if network == "udp" {
		return p.dialUDP(to), nil
	}
	from, wait := p.sendSYN(to)
	defer p.forgetSYN(from, to)
	for range maxSYNs {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return nil, opError("dial", dialTimeout{})
			}
			return nil, opError("dial", ctx.Err())
		}
		c, err := p.handshake(from, to, address)
		switch {
		case err != nil:
			return nil, opError("dial", err)
		case c != nil:
			return c, nil
		}
		wait = synInterval
	}
	return nil, opError("dial", syscall.ETIMEDOUT)
}

// dialTimeout matches both errors that package net may return when the deadline of a dial passes.
type dialTimeout struct{}

func (dialTimeout) Error() string { return "i/o timeout" }
func (dialTimeout) Timeout() bool { return true }
func (dialTimeout) Is(err error) bool {
	return err == context.DeadlineExceeded || err == os.ErrDeadlineExceeded
}

func (p *Process) roundTripTime(addr netip.Addr) time.Duration {
	n := p.machine.net
	n.mu.Lock()
	defer n.mu.Unlock()
	remote := p.machine.route(addr)
	return n.latency(p.machine, remote) + n.latency(p.machine, remote)
}

// sendSYN begins a handshake. As on Linux, the remote machine lists the connection from the arrival of the SYN.
func (p *Process) sendSYN(to netip.AddrPort) (from netip.AddrPort, roundTrip time.Duration) {
	n := p.machine.net
	n.mu.Lock()
	defer n.mu.Unlock()
	source := p.machine.addr
	if to.Addr().IsLoopback() {
		source = loopback
	}
	from = netip.AddrPortFrom(source, p.machine.nextPort())
	remote := p.machine.route(to.Addr())
	oneWay := n.latency(p.machine, remote)
	if n.delivers(p.machine, remote) {
		remote.halfOpen[from] = syn{to: to, arrivesAt: time.Now().Add(oneWay)}
	}
	return from, oneWay + n.latency(p.machine, remote)
}

func (p *Process) forgetSYN(from, to netip.AddrPort) {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	if remote := p.machine.route(to.Addr()); remote != nil {
		delete(remote.halfOpen, from)
	}
}

// handshake makes one attempt to connect. It returns nil and no error if a packet was lost.
func (p *Process) handshake(from, to netip.AddrPort, address string) (*Conn, error) {
	n := p.machine.net
	n.mu.Lock()
	defer n.mu.Unlock()
	if p.isDead {
		return nil, syscall.ENETDOWN
	}
	remote := p.machine.route(to.Addr())
	if !n.delivers(p.machine, remote) || !n.delivers(remote, p.machine) {
		return nil, nil
	}
	l := remote.listeners[address]
	switch {
	case l == nil:
		return nil, syscall.ECONNREFUSED
	case len(l.backlog) == backlogSize:
		return nil, nil
	}
	client := newConn(p, from, to)
	server := newConn(l.process, to, from)
	client.peer = server
	server.peer = client
	l.backlog <- server
	return client, nil
}

func opError(op string, err error) error { return &net.OpError{Op: op, Net: "tcp", Err: err} }
