package gossip

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
)

// An EDS server knows an agent's machine by the source address of its tunnel. To show that the machine has another
// address too, the agent makes the tunnel's handshake from that address, with proofMarker in front of its ID. The
// server records the address, sends one byte and closes the connection.

// proofMarker is not the ID of any member.
var proofMarker = uuid.Nil

const (
	proofLifetime     = time.Minute // An address can move to another machine.
	maxProofsPerAgent = 256
)

// ProveAddress shows an EDS server that the machine of this process, an agent, has the address addr. For the next
// minute, the server's end of the agent's tunnel confirms that (see [Pool.Tunnels]). The proof is a connection from addr,
// so behind NAT it succeeds but proves another address.
func (p *Pool) ProveAddress(ctx context.Context, server *fleet.Member, addr netip.Addr) error {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(addr, 0))}
	conn, err := dialer.DialContext(ctx, "tcp", server.Gossip.String())
	if err != nil {
		return fmt.Errorf("connect from %s to %s: %w", addr, server.Gossip, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	t, err := p.tunnelHandshake(conn, server.ID, proofMarker[:]...)
	if err == nil {
		_, err = io.ReadFull(t, make([]byte, 1))
	}
	if err != nil {
		return fmt.Errorf("prove the address %s to %s: %w", addr, server.Gossip, err)
	}
	return nil
}

// addressProofs holds the addresses that agents have recently proved. The zero value is ready for concurrent use.
type addressProofs struct {
	mu     sync.Mutex
	expiry map[addressProof]time.Time
}

type addressProof struct {
	agent uuid.UUID
	addr  netip.Addr
}

// accept records the source address of an authenticated connection, tells the agent, and closes the connection.
func (ps *addressProofs) accept(t *link.Tunnel) {
	defer t.Close()
	from, err := netip.ParseAddrPort(t.RemoteAddr().String())
	if err == nil && ps.add(addressProof{t.Peer, from.Addr().Unmap().WithZone("")}, time.Now()) {
		_, _ = t.Write([]byte{1}) // If this is lost, the agent sends its request anyway.
	}
}

// add records a proof, and reports false if the agent has too many.
func (ps *addressProofs) add(proof addressProof, now time.Time) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if _, known := ps.expiry[proof]; !known {
		maps.DeleteFunc(ps.expiry, func(_ addressProof, expiry time.Time) bool { return now.After(expiry) })
		others := 0
		for other := range ps.expiry {
			if other.agent == proof.agent {
				others++
			}
		}
		if others >= maxProofsPerAgent {
			return false
		}
	}
	if ps.expiry == nil {
		ps.expiry = make(map[addressProof]time.Time)
	}
	ps.expiry[proof] = now.Add(proofLifetime)
	return true
}

func (ps *addressProofs) has(proof addressProof, now time.Time) bool {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	return now.Before(ps.expiry[proof])
}

// HasProved reports whether the agent has recently proved that its machine has the address.
func (t *tunnelConn) HasProved(addr netip.Addr) bool {
	return t.listener.proofs.has(addressProof{t.Peer, addr}, time.Now())
}
