package gossip

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/link"
)

const (
	// handshakeTimeout limits a handshake. At the dialing end it includes the dial.
	handshakeTimeout = 3 * time.Second

	// maxHandshakes limits concurrent handshakes, and maxHandshakesPerAddr limits those from one IP address. maxLinks
	// limits established links, and is small because there are few EDS servers.
	maxHandshakes, maxHandshakesPerAddr, maxLinks = 32, 8, 64

	maxStaleCapable = 1024 // Stale entries that linkTable.capable may hold before it is pruned.
)

// noDeadline clears a connection's deadline.
var noDeadline time.Time

// linkTable tracks links. A link is a long-lived TCP connection that an EDS server opens to a member, over which the
// member reports its health and announcements. Each end notices immediately when the other exits.
//
// On a member, the table holds the incoming links and their handshakes. On an EDS server, it also records which members
// have confirmed that they accept links.
type linkTable struct {
	link.Identity

	mu         sync.Mutex
	handshakes []handshake                 // Handshakes in progress, oldest first.
	open       map[uuid.UUID]*link.Conn    // Established links by server ID. Nil after close.
	capable    map[uuid.UUID]bool          // Members that are known to accept links.
	offers     map[uuid.UUID]chan struct{} // Pending offers by member. See startOffer.
}

type handshake struct {
	conn net.Conn
	// The peer's IP address, grouped by fleet.Party for the per-address limit.
	party netip.Addr
}

func newLinkTable(i link.Identity) *linkTable {
	return &linkTable{
		Identity: i,
		open:     make(map[uuid.UUID]*link.Conn),
		capable:  make(map[uuid.UUID]bool),
		offers:   make(map[uuid.UUID]chan struct{}),
	}
}

// isCapable reports whether the member has confirmed that it accepts links.
func (l *linkTable) isCapable(member uuid.UUID) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.capable[member]
}

// markLinkCapable records that a member accepts links. When the set grows too large, it drops members that are no
// longer known.
func (p *Pool) markLinkCapable(member uuid.UUID) {
	p.links.mu.Lock()
	defer p.links.mu.Unlock()
	p.links.capable[member] = true
	if len(p.links.capable) <= 2*p.members.countOthers()+maxStaleCapable {
		return
	}
	for id := range p.links.capable {
		if _, ok := p.members.find(id); !ok {
			delete(p.links.capable, id)
		}
	}
}

// beginHandshake reports whether a handshake may start on conn. If all slots are in use, it evicts the oldest handshake
// of the address that has the most, so that addresses that start handshakes and abandon them cannot lock others out.
func (l *linkTable) beginHandshake(conn net.Conn) bool {
	party := fleet.PartyOf(conn.RemoteAddr().String())
	l.mu.Lock()
	defer l.mu.Unlock()
	perParty := make(map[netip.Addr]int)
	for _, h := range l.handshakes {
		perParty[h.party]++
	}
	isOverAddrLimit := party.IsValid() && perParty[party] >= maxHandshakesPerAddr
	if l.open == nil || isOverAddrLimit {
		return false
	}
	if len(l.handshakes) >= maxHandshakes {
		victim := 0
		for i, h := range l.handshakes {
			if perParty[h.party] > perParty[l.handshakes[victim].party] {
				victim = i
			}
		}
		// Evict only from an address that has more handshakes than the newcomer's.
		if perParty[l.handshakes[victim].party] <= perParty[party] {
			return false
		}
		_ = l.handshakes[victim].conn.Close()
		l.handshakes = slices.Delete(l.handshakes, victim, victim+1)
	}
	l.handshakes = append(l.handshakes, handshake{conn, party})
	return true
}

func (l *linkTable) endHandshake(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.handshakes = slices.DeleteFunc(l.handshakes, func(h handshake) bool { return h.conn == conn })
}

// add registers c, replacing any earlier link from the same server. It returns false if the table is full or closed.
func (l *linkTable) add(c *link.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	old := l.open[c.Peer]
	wouldOverflow := old == nil && len(l.open) >= maxLinks
	if l.open == nil || wouldOverflow {
		return false
	}
	if old != nil {
		_ = old.Close()
	}
	l.open[c.Peer] = c
	return true
}

// remove unregisters c. It returns false if c is not registered, for example because a newer link replaced it.
func (l *linkTable) remove(c *link.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[c.Peer] != c {
		return false
	}
	delete(l.open, c.Peer)
	return true
}

// forServer returns the link from the given EDS server, or nil.
func (l *linkTable) forServer(server uuid.UUID) *link.Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open[server]
}

// close closes all links and handshakes, and rejects new ones.
func (l *linkTable) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, h := range l.handshakes {
		_ = h.conn.Close()
	}
	for _, c := range l.open {
		_ = c.Close()
	}
	l.open = nil
}

// acceptLink authenticates a link from an EDS server and serves it until it closes.
func (p *Pool) acceptLink(conn net.Conn) {
	defer conn.Close()
	if !p.links.beginHandshake(conn) {
		return
	}
	var server *fleet.Member
	_ = conn.SetDeadline(time.Now().Add(handshakeTimeout))
	c, err := p.links.Accept(conn, func(id uuid.UUID) (known bool) {
		server, known = p.members.find(id)
		return known && server.Role == fleet.RoleEDS && server.Liveness != fleet.Left
	})
	p.links.endHandshake(conn)
	if err != nil {
		p.log.Debug("refused a link", "from", conn.RemoteAddr(), "reason", err)
		return
	}
	_ = conn.SetDeadline(noDeadline)
	if !p.links.add(c) { // Register the link before the first report tells the server that it is established.
		return
	}
	defer func() {
		if p.links.remove(c) && p.ctx.Err() == nil {
			lost := lostServer{id: c.Peer, gossip: server.Gossip}
			p.log.Debug("link from an EDS server closed", "server", lost.id, "gossip", lost.gossip)
			p.members.markServerLost(lost)
		}
	}()
	for err = c.Write(p.report().encode()); err == nil; {
		var b []byte
		if b, err = c.Read(); err == nil && len(b) > 0 && b[0] == frameReportRequest {
			err = c.Write(p.report().encode())
		}
	}
}

// report returns the revision and health that this process reports over its links.
func (p *Pool) report() Report { return *p.currentReport.Load() }

// sendUpdateOverLink sends the metadata over the server's link. It returns false if there is no link or the write
// failed.
func (p *Pool) sendUpdateOverLink(server uuid.UUID, meta []byte) bool {
	c := p.links.forServer(server)
	if c == nil {
		return false
	}
	if err := c.Write(append([]byte{frameUpdate}, meta...)); err != nil {
		_ = c.Close()
		return false
	}
	return true
}
