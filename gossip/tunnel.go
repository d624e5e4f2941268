package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
)

// Tunnel opens a connection from this process, an agent, to an EDS server's gossip port. The agent can run another
// protocol, such as HTTP, over it. The connection originates from this process's gossip address, and is authenticated
// if the pool has keys. The caller must close the connection.
func (p *Pool) Tunnel(ctx context.Context, server *fleet.Member) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	conn, err := p.dialFromBindAddr(ctx, server.Gossip)
	if err != nil {
		return nil, fmt.Errorf("tunnel to %s: %w", server.Gossip, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	deadline, _ := ctx.Deadline()
	_ = conn.SetDeadline(deadline)
	t, err := p.tunnelHandshake(conn, server.ID)
	if err == nil && !stop() {
		err = ctx.Err()
	}
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("tunnel to %s: %w", server.Gossip, err)
	}
	_ = conn.SetDeadline(noDeadline)
	return t, nil
}

// tunnelHandshake is the agent's side of the handshake. It sends this member's ID. The server then starts the same
// authentication that it uses when it opens a connection to a member (see package link), and the agent responds. marker
// is sent in front of the ID.
func (p *Pool) tunnelHandshake(conn net.Conn, server uuid.UUID, marker ...byte) (net.Conn, error) {
	if _, err := conn.Write(slices.Concat([]byte(link.TunnelPreamble), marker, p.id[:])); err != nil {
		return nil, err
	}
	preamble := make([]byte, len(link.TunnelPreamble))
	switch _, err := io.ReadFull(conn, preamble); {
	case err != nil:
		return nil, fmt.Errorf("it did not accept the tunnel: %w", err)
	case string(preamble) != link.TunnelPreamble:
		return nil, errors.New("it speaks another version of the protocol")
	}
	return p.links.AcceptTunnel(conn, func(id uuid.UUID) bool { return id == server })
}

// dialFromBindAddr opens a connection whose source address is this process's listening address, if the transport
// supports that.
func (p *Pool) dialFromBindAddr(ctx context.Context, to netip.AddrPort) (net.Conn, error) {
	if s, ok := p.transport.(*socketTransport); ok {
		return s.dialFromBindAddr(ctx, to)
	}
	return p.dial(ctx, to.String())
}

// tunnelListener is the net.Listener for tunnels, the authenticated connections that agents open to this EDS server's
// gossip port.
type tunnelListener struct {
	incoming    chan net.Conn
	ctx         context.Context // Done once the pool or the listener is closed.
	cancel      context.CancelFunc
	address     net.Addr
	keysRemoved atomic.Int64 // Number of gossip keys removed so far.
	proofs      addressProofs

	mu   sync.Mutex
	open map[uuid.UUID]*link.Tunnel // Open tunnels by agent ID. Each agent has at most one.
}

func newTunnelListener(ctx context.Context, bind netip.AddrPort) *tunnelListener {
	listenerCtx, cancel := context.WithCancel(ctx)
	return &tunnelListener{
		incoming: make(chan net.Conn),
		ctx:      listenerCtx,
		cancel:   cancel,
		address:  net.TCPAddrFromAddrPort(bind),
		open:     make(map[uuid.UUID]*link.Tunnel),
	}
}

// Tunnels returns the listener on which an EDS server accepts the connections that agents open with [Pool.Tunnel]. The
// listener closes with the pool. A tunnel that is not accepted within a few seconds is closed.
//
// Each accepted connection has two additional methods. The first returns the agent's ID and the time at which it last
// sent data. The second reports whether the agent has recently called [Pool.ProveAddress] for an address.
//
//	Heard() (agent uuid.UUID, at time.Time)
//	HasProved(addr netip.Addr) bool
func (p *Pool) Tunnels() net.Listener { return p.tunnels }

// acceptTunnel authenticates an incoming tunnel and passes it to the listener.
func (p *Pool) acceptTunnel(conn net.Conn) {
	if !p.links.beginHandshake(conn) {
		_ = conn.Close()
		return
	}
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	keysRemovedAtStart := p.tunnels.keysRemoved.Load()
	t, isProof, err := p.authenticateAgent(conn)
	p.links.endHandshake(conn)
	if err != nil {
		p.log.Debug("refused a tunnel", "from", conn.RemoteAddr(), "reason", err)
		_ = conn.Close()
		return
	}
	if isProof {
		p.tunnels.proofs.accept(t)
		return
	}
	_ = conn.SetDeadline(noDeadline)
	p.tunnels.deliver(t, keysRemovedAtStart)
}

// authenticateAgent is the server's side of the handshake. It verifies that the peer is an agent in the pool. isProof
// means that the connection only proves its source address.
func (p *Pool) authenticateAgent(conn net.Conn) (t *link.Tunnel, isProof bool, err error) {
	var id uuid.UUID
	_, err = io.ReadFull(conn, id[:])
	if isProof = err == nil && id == proofMarker; isProof {
		_, err = io.ReadFull(conn, id[:])
	}
	if err != nil {
		return nil, false, err
	}
	m, known := p.members.find(id)
	isAgent := known && m.Role == fleet.RoleAgent && m.Liveness != fleet.Left
	if !isAgent || p.Self().Role != fleet.RoleEDS {
		return nil, false, errors.New("the peer is not an agent in the pool, or this member is not an EDS server")
	}
	t, err = p.links.DialTunnel(conn, id)
	return t, isProof, err
}

// onKeyRemoved closes all tunnels, because any of them may have been authenticated with the removed key. Agents that
// have a remaining key reconnect.
func (ts *tunnelListener) onKeyRemoved() {
	ts.keysRemoved.Add(1)
	ts.closeAll()
}

func (ts *tunnelListener) closeAll() {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for _, t := range ts.open {
		_ = t.Close()
	}
}

// deliver passes t to Accept, replacing the agent's previous tunnel. keysRemovedAtStart is the value of keysRemoved
// when t's handshake began.
func (ts *tunnelListener) deliver(t *link.Tunnel, keysRemovedAtStart int64) {
	ts.mu.Lock()
	if ts.keysRemoved.Load() != keysRemovedAtStart { // The agent may have authenticated with the key that was just removed.
		ts.mu.Unlock()
		_ = t.Close()
		return
	}
	if old := ts.open[t.Peer]; old != nil {
		_ = old.Close()
	}
	ts.open[t.Peer] = t
	ts.mu.Unlock()
	conn := &tunnelConn{Tunnel: t, listener: ts}
	conn.lastRead.Store(time.Now().UnixNano())
	select {
	case ts.incoming <- conn:
	case <-time.After(handshakeTimeout):
		ts.closeTunnel(t)
	case <-ts.ctx.Done():
		ts.closeTunnel(t)
	}
}

func (ts *tunnelListener) closeTunnel(t *link.Tunnel) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.open[t.Peer] == t {
		delete(ts.open, t.Peer)
	}
	_ = t.Close()
}

// tunnelConn is an accepted tunnel. It records when the agent last sent data, and unregisters itself when closed.
type tunnelConn struct {
	*link.Tunnel
	listener *tunnelListener
	lastRead atomic.Int64 // In Unix nanoseconds.
}

// Heard returns the agent's ID and the time at which it last sent data.
func (t *tunnelConn) Heard() (agent uuid.UUID, at time.Time) {
	return t.Peer, time.Unix(0, t.lastRead.Load())
}

// Read implements net.Conn.
func (t *tunnelConn) Read(b []byte) (int, error) {
	n, err := t.Tunnel.Read(b)
	if n > 0 {
		t.lastRead.Store(time.Now().UnixNano())
	}
	return n, err
}

// Close implements net.Conn.
func (t *tunnelConn) Close() error {
	t.listener.closeTunnel(t.Tunnel)
	return nil
}

// Accept implements net.Listener.
func (ts *tunnelListener) Accept() (net.Conn, error) {
	select {
	case conn := <-ts.incoming:
		return conn, nil
	case <-ts.ctx.Done():
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Accepted tunnels stay open, so that requests in progress can finish.
func (ts *tunnelListener) Close() error {
	ts.cancel()
	return nil
}

// Addr implements net.Listener.
func (ts *tunnelListener) Addr() net.Addr { return ts.address }
