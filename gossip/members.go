package gossip

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/memberlist"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

const (
	retryFor = 6 * time.Hour // How long the rejoin loop keeps trying a dead member's address.
	maxGone  = 4096          // Limit on records of members that left or died. The oldest is dropped first.
)

// memberTable is this process's view of the pool. It is built from memberlist's events and from direct updates, which
// are metadata that a member sends ahead of gossip. The Notify methods run under memberlist's write lock, so they copy
// their arguments, never wait for a reader, and never call back into memberlist.
type members struct {
	name   string // This process's memberlist name.
	log    *slog.Logger
	quiet  *throttle
	panics panics.Catcher // Catches panics caused by other members' metadata.
	admission
	changed    latest.Signal
	urgent     latest.Signal
	joined     chan struct{}
	serverLost latest.Signal   // Wakes the rejoin loop after an EDS server is lost.
	lost       chan lostServer // Lost servers to notify. They are dropped when the buffer is full.
	keep       time.Duration   // How long a member stays listed after it left or died.

	mu        sync.Mutex
	byName    map[string]*record
	roster    roster
	unsettled time.Time          // Time of the latest disruption. See lastDisruption.
	gone      int                // Number of records that are not alive.
	perAddr   map[netip.Addr]int // Number of live members by fleet.Party of their gossip address.
	met       bool               // True once joined is closed.
	closed    bool               // Needed because memberlist can deliver events after its shutdown.
}

// memberRecord is the table's entry for one member.
type record struct {
	*fleet.Member      // Shared with readers, so it is replaced but never modified.
	hidden        bool // The member left or died longer ago than memberTable.retention.

	// Member can be ahead of gossip, after a direct update or the detected crash of an EDS server. In that case
	// gossiped is the last state that gossip reported, and aheadSince is when the two diverged. Otherwise gossiped is
	// nil.
	behind *fleet.Member
	heard  time.Time
}

// directUpdateTTL is how long a direct update stays in effect without confirmation by gossip. Confirmation takes less
// than a minute even in a churning pool of 10,000. Direct updates are not signed, so one that another member forged
// must not last.
const wordKeeps = 2 * time.Minute

var (
	_ memberlist.EventDelegate    = (*members)(nil)
	_ memberlist.ConflictDelegate = (*members)(nil)
)

func newMembers(name string, log *slog.Logger, quiet *throttle, admission admission) *members {
	return &members{
		name: name, log: log, quiet: quiet, admission: admission, byName: make(map[string]*record), perAddr: make(map[netip.Addr]int),
		changed: latest.NewSignal(), urgent: latest.NewSignal(), joined: make(chan struct{}), serverLost: latest.NewSignal(), lost: make(chan lostServer, hereLost), keep: DefaultForget,
	}
}

// NotifyJoin implements memberlist.EventDelegate.
func (ms *members) NotifyJoin(n *memberlist.Node) { ms.NotifyUpdate(n) }

// NotifyUpdate implements memberlist.EventDelegate.
func (ms *members) NotifyUpdate(n *memberlist.Node) {
	defer ms.panics.Catch(panics.Gossip, nil)
	ms.put(n.Name, ms.read(n))
}

// NotifyLeave implements memberlist.EventDelegate. memberlist does not say whether the member left or crashed. store
// decides that from whether the member's last announcement was draining.
func (ms *members) NotifyLeave(n *memberlist.Node) {
	defer ms.panics.Catch(panics.Gossip, nil)
	m := ms.read(n)
	m.Liveness = fleet.Dead
	ms.put(n.Name, m)
}

// NotifyConflict implements memberlist.ConflictDelegate. memberlist calls it when other claims the name of an existing
// member from a different address, and ignores the claim.
func (ms *members) NotifyConflict(existing, other *memberlist.Node) {
	msg := "another process claims a member's id and is ignored"
	if existing.Name == ms.name {
		msg = "another process claims this one's id and is ignored"
	}
	ms.counts.conflicts.Add(1)
	level := ms.quiet.level("conflict "+existing.Name, slog.LevelWarn)
	ms.log.Log(noContext, level, msg, "id", existing.Name, "gossip", address(existing), "claimed_from", address(other))
}

// put stores m as the latest gossip about the named member, and logs a new quarantine.
func (ms *members) put(name string, m fleet.Member) {
	if ms.record(name, m) {
		ms.log.Log(noContext, ms.quiet.level("quarantine "+name, slog.LevelWarn), "member is quarantined", "id", m.ID, "gossip", m.Gossip, "reason", m.Quarantine)
	}
}

// store merges m, which came from gossip, into the table. It reports whether m is newly quarantined.
func (ms *members) record(name string, m fleet.Member) bool {
	m.Since = time.Now()
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.closed {
		return false
	}
	old := ms.byName[name]
	now := &record{}
	if old != nil && m.Quarantine == "" && m.Revision < old.Revision {
		now.behind, now.heard = new(m), old.heard
		if old.behind == nil || old.Liveness != fleet.Alive {
			now.heard = m.Since // Gossip itself went backwards, because of a stale or replayed message.
		}
		m = newer(*old.Member, m) // Keep the metadata with the higher revision.
	}
	if m.Liveness == fleet.Dead && m.Quarantine == "" && m.Endpoint.Health == fleet.Draining {
		m.Liveness = fleet.Left
	}
	if old != nil {
		if old.Liveness != fleet.Alive && m.Liveness != fleet.Alive {
			m.Since = old.Since // The departure was known before gossip reported it.
		}
		ms.count(old.Member, -1)
		if old.Liveness == fleet.Alive && m.Liveness != fleet.Alive && old.Role == fleet.RoleEDS && name != ms.name {
			ms.loseLocked(lostServer{id: m.ID, gossip: old.Gossip})
		}
		if old.Liveness == fleet.Alive && m.Liveness == fleet.Dead {
			ms.unsettled = m.Since
		}
	}
	now.Member = &m
	ms.count(now.Member, 1)
	ms.byName[name] = now
	ms.roster.note(name, m.ID)
	if ms.gone > maxGone {
		ms.dropOldest()
	}
	if name != ms.name && !ms.met {
		ms.met, ms.unsettled = true, m.Since
		close(ms.joined)
	}
	ms.changed.Set()
	return m.Quarantine != "" && (old == nil || old.Quarantine != m.Quarantine)
}

// replace sets r's member to m and notifies readers. The caller must hold mu.
func (ms *members) replace(r *record, m fleet.Member) {
	ms.count(r.Member, -1)
	ms.count(&m, 1)
	r.Member = &m
	ms.roster.note(m.ID.String(), m.ID)
	ms.changed.Set()
}

// adjustCounts adds n to the counter that m belongs to: departed, or perAddr if m is alive. The caller must hold mu.
func (ms *members) count(m *fleet.Member, n int) {
	if m.Liveness != fleet.Alive {
		ms.gone += n
		return
	}
	addr := fleet.Party(m.Gossip.Addr())
	if ms.perAddr[addr] += n; ms.perAddr[addr] == 0 {
		delete(ms.perAddr, addr)
	}
}

// mergeObserved returns the announced metadata combined with the address and liveness that gossip observed.
func newer(said, observed fleet.Member) fleet.Member {
	said.Gossip, said.Liveness, said.Since, said.Quarantine = observed.Gossip, observed.Liveness, observed.Since, ""
	return said
}

// applyDirectUpdate applies metadata that a live member sent directly, ahead of gossip.
func (ms *members) hear(word fleet.Member) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	old := ms.byName[word.ID.String()]
	if ms.closed || old == nil || old.Liveness != fleet.Alive || word.Revision <= old.Revision || word.Role != old.Role {
		return
	}
	word.Gossip, word.Liveness, word.Since = old.Gossip, fleet.Alive, time.Now()
	if old.behind == nil { // Further updates, which may also be forged, do not extend directUpdateTTL.
		old.behind, old.heard = old.Member, word.Since
	}
	if old.Endpoint.Health == fleet.Healthy && word.Endpoint.Health != fleet.Healthy {
		ms.urgent.Set()
	}
	old.Member = &word
	ms.roster.note(word.ID.String(), word.ID)
	ms.changed.Set()
}

// applyFinalUpdate applies the last metadata of a leaving member. If the member is already considered dead, it is
// marked as having left instead.
func (ms *members) hearLast(word fleet.Member) {
	ms.hear(word)
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if old := ms.byName[word.ID.String()]; !ms.closed && old != nil && old.Liveness == fleet.Dead {
		word.Gossip, word.Liveness, word.Since = old.Gossip, fleet.Left, time.Now()
		old.Member = &word
		ms.roster.note(word.ID.String(), word.ID)
		ms.changed.Set()
	}
}

// dropOldest forgets the member that left or died longest ago. The caller must hold mu.
func (ms *members) dropOldest() {
	oldest := ""
	for name, r := range ms.byName {
		if r.Liveness != fleet.Alive && (oldest == "" || r.Since.Before(ms.byName[oldest].Since)) {
			oldest = name
		}
	}
	ms.roster.note(oldest, ms.byName[oldest].ID)
	delete(ms.byName, oldest)
	ms.gone--
}

// sweep hides and eventually deletes members that left or died long ago, and rolls back direct updates that gossip has
// not confirmed in time.
func (ms *members) sweep(now time.Time) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	for name, r := range ms.byName {
		if r.behind != nil && r.behind.Liveness == fleet.Alive && now.Sub(r.heard) >= wordKeeps {
			said := *r.behind
			said.Since, r.behind = now, nil
			ms.replace(r, said)
		}
		age := now.Sub(r.Since)
		if r.Liveness == fleet.Alive || age < ms.keep {
			continue
		}
		if !r.hidden {
			r.hidden = true
			ms.roster.note(name, r.ID)
			ms.changed.Set()
		}
		if r.Liveness == fleet.Left || age >= retryFor {
			delete(ms.byName, name)
			ms.gone--
		}
	}
}

// list returns the members that are not hidden, sorted by ID. The result must not be modified.
func (ms *members) list() []*fleet.Member {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.roster.of(ms.byName)
}

func (ms *members) self() fleet.Member {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return *ms.byName[ms.name].Member
}

// isDraining reports whether the named member has announced that it is draining.
func (ms *members) drains(name string) bool {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	r := ms.byName[name]
	return r != nil && r.Endpoint.Health == fleet.Draining
}

// countOthers returns the number of live members other than this process.
func (ms *members) others() int {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	n := len(ms.byName) - ms.gone
	if ms.byName[ms.name].Liveness == fleet.Alive {
		n--
	}
	return n
}

// countServers returns the number of live EDS servers, including this process.
func (ms *members) servers() int {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	n := 0
	for _, r := range ms.byName {
		if r.Role == fleet.RoleEDS && r.Liveness == fleet.Alive {
			n++
		}
	}
	return n
}

// lastDisruption returns the time of the most recent of three events: first contact with another member, the death of a
// member, and the loss of an EDS server.
func (ms *members) unsettledAt() time.Time {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	return ms.unsettled
}

// addresses returns the gossip addresses of live members, including this process, and those of dead members that no
// live member has taken over.
func (ms *members) addresses() (alive map[netip.AddrPort]bool, dead []netip.AddrPort) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	alive = make(map[netip.AddrPort]bool, len(ms.byName))
	for _, r := range ms.byName {
		if r.Liveness == fleet.Alive {
			alive[r.Gossip] = true
		}
	}
	for _, r := range ms.byName {
		if r.Liveness == fleet.Dead && r.Gossip.IsValid() && !alive[r.Gossip] {
			dead = append(dead, r.Gossip)
		}
	}
	return alive, dead
}

func (ms *members) close() {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	ms.closed = true
}

// decodeNode converts a memberlist node to a live fleet.Member. If its name or any part of its metadata is invalid, the
// metadata is discarded and the member is quarantined.
func (ms *members) read(n *memberlist.Node) fleet.Member {
	m, err := fleet.Decode(n.Meta)
	id, idErr := parseName(n.Name)
	if m.ID = id; err == nil {
		err = ms.vet(m)
	}
	if idErr != nil {
		err = idErr
	}
	if err != nil {
		m = fleet.Member{Version: m.Version, Quarantine: err.Error()}
	}
	m.ID, m.Gossip, m.Liveness = id, address(n), fleet.Alive
	return m
}

// parseName parses a node's name as a UUID. It accepts only the canonical form, so that two names cannot map to one
// member. For any other name it returns an error along with an ID derived from the name, so that the member can still
// be listed.
func parseName(name string) (uuid.UUID, error) {
	id, err := uuid.Parse(name)
	if err != nil || id.String() != name {
		return uuid.NewSHA1(uuid.Nil, []byte(name)), fmt.Errorf("name %.100q is not a uuid", name)
	}
	return id, nil
}

func address(n *memberlist.Node) netip.AddrPort {
	return addrPort(n.Addr, n.Port)
}

func addrPort(ip net.IP, port uint16) netip.AddrPort {
	addr, ok := netip.AddrFromSlice(ip)
	if !ok {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(addr.Unmap(), port)
}
