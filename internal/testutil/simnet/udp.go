package simnet

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"
)

const packetQueueSize = 512

// gossipTransport is a memberlist transport with a TCP and a UDP port. It also has the optional methods that package
// gossip looks for.
type gossipTransport struct {
	*listener
	packets chan *memberlist.Packet
}

// ListenGossip implements hostos.Simulator.
func (p *Process) ListenGossip(bind netip.AddrPort) (any, error) {
	p.machine.net.mu.Lock()
	defer p.machine.net.mu.Unlock()
	l, err := p.listen("tcp", bind.String())
	if err != nil {
		return nil, err
	}
	t := &gossipTransport{listener: l, packets: make(chan *memberlist.Packet, packetQueueSize)}
	p.machine.udpPorts[l.addr] = t
	return t, nil
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *gossipTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.Addr().AsSlice(), int(t.addr.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (t *gossipTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	here := t.process.machine
	here.net.mu.Lock()
	defer here.net.mu.Unlock()
	there := here.route(to.Addr())
	isOpen := t.process.listeners[t.listener]
	if isOpen && here.net.delivers(here, there) && there.udpPorts[to] != nil {
		receiver, packet := there.udpPorts[to], bytes.Clone(b)
		time.AfterFunc(here.net.latency(here, there), func() { receiver.receive(packet, t.addr) })
	}
	return time.Now(), nil
}

func (t *gossipTransport) receive(b []byte, from netip.AddrPort) {
	select {
	case t.packets <- &memberlist.Packet{Buf: b, From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}:
	default: // A full socket buffer drops packets too.
	}
}

// Inject delivers a packet to memberlist as if it had come from the network.
func (t *gossipTransport) Inject(b []byte) { t.receive(b, t.addr) }

// PacketCh implements memberlist.Transport.
func (t *gossipTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *gossipTransport) StreamCh() <-chan net.Conn { return t.backlog }

// Shutdown implements memberlist.Transport.
func (t *gossipTransport) Shutdown() error { return t.Close() }

// DialContext opens a TCP connection.
func (t *gossipTransport) DialContext(ctx context.Context, addr string) (net.Conn, error) {
	return t.process.Dial(ctx, "tcp", addr)
}

// DialTimeout implements memberlist.Transport.
func (t *gossipTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	conn, err := t.DialContext(ctx, addr)
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(timeout)) // memberlist sets no deadline when it sends a message.
}

// udpConn is a connected UDP socket. It can only find out that the remote port is closed, which is all that the prober
// uses such a socket for.
type udpConn struct{ *Conn }

func (p *Process) dialUDP(to netip.AddrPort) net.Conn {
	return udpConn{&Conn{net: p.machine.net, process: p, remote: to, readable: make(chan struct{}, 1)}}
}

// Write implements net.Conn.
func (u udpConn) Write(b []byte) (int, error) {
	here := u.process.machine
	time.AfterFunc(u.process.roundTripTime(u.remote.Addr()), func() {
		u.net.mu.Lock()
		defer u.net.mu.Unlock()
		there := here.route(u.remote.Addr())
		if u.net.delivers(here, there) && u.net.delivers(there, here) && there.udpPorts[u.remote] == nil {
			u.reset(syscall.ECONNREFUSED)
		}
	})
	return len(b), nil
}

// Close implements net.Conn.
func (u udpConn) Close() error {
	u.net.mu.Lock()
	defer u.net.mu.Unlock()
	u.isClosed = true
	u.wakeReader()
	return nil
}
