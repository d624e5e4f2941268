// Package roster decides which other EDS servers there are, and gives each of them one State. Everything that queries,
// waits for, replicates to or reports on other servers takes them from here instead of filtering the gossip pool.
//
// Gossip forgets a dead member after a while, and a restarted server never learns of it. The roster therefore saves the
// servers that it has seen running, and lists a lost one as absent until it is accounted for. An absent server appears
// in the status, and only an operator's wait waits for it (see silent.go). A joined server that has shut down appears in the
// status too (see missing.go).
package roster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

const (
	// maxRemembered limits the saved servers, because any member can claim to be one if the servers have no signing key.
	maxRemembered = 100
	// contactSaveInterval is how often the time of the last contact with a responding server is saved.
	contactSaveInterval = 10 * time.Minute
)

// Record is what is saved about a server that was seen running.
type Record struct {
	ID          uuid.UUID      `json:"id"`
	Address     netip.AddrPort `json:"address"` // Its gossip address.
	Started     time.Time      `json:"started"`
	LastContact time.Time      `json:"last_contact"`
	// The largest number of other servers, including this one, that were active at once while it was.
	MostActive int `json:"most_active"`
	// The machine name of the agent that last ran alongside it. Empty if none has.
	AgentMachine string `json:"agent_machine,omitempty"`
	// When it shut down cleanly. It is set only for a server that is expected to return.
	StoppedAt time.Time `json:"stopped_at,omitzero"`
}

// Options holds the dependencies of a Roster. Only Self and Members are required. No function may block.
type Options struct {
	Self    uuid.UUID
	Members func() []*fleet.Member // The gossip pool. The slice must not be modified afterwards.
	// IsRevoked and HasLeft report whether the machine of the server at an address was revoked, or has left the fleet.
	IsRevoked, HasLeft func(netip.Addr) bool
	// IsDismissed reports whether an operator has dismissed the outage that followed the given contact with a server.
	IsDismissed func(address netip.AddrPort, lastContact time.Time) bool
	// JoinedAs returns the name of the joined machine of the server at an address, unless it has left or was revoked.
	JoinedAs func(netip.Addr) (name string, isJoined bool)
	// IsStopDismissed reports whether an operator has said that a server which shut down at that time will not return.
	IsStopDismissed func(address netip.AddrPort, stoppedAt time.Time) bool
	MachineTag      string // The tag in which an agent gives the name of its machine.
	// Save stores the records by server ID, and Saved holds what it stored before a restart.
	Save  func(map[string]Record)
	Saved map[string]Record
}

// Roster tracks the other EDS servers. It is safe for concurrent use.
type Roster struct {
	opts    Options
	started time.Time

	mu          sync.Mutex            // Guards the fields below.
	pool        []*fleet.Member       // The result of Options.Members from which poolServers was taken.
	poolServers []*fleet.Member       // The EDS servers in pool, including this one.
	agentNames  map[netip.Addr]string // The machine names of the live agents in pool that run alongside a server.
	known       map[uuid.UUID]*history
	stopped     map[netip.AddrPort]Record // The servers that have shut down and are expected to return.
	saved       map[string]Record
}

// history is what the Roster has observed of one server.
type history struct {
	Record
	isRemembered bool      // The server was seen running, and has not been accounted for since.
	isSilent     bool      // The server did not respond to the latest query, or gossip does not consider it alive.
	isRefusing   bool      // The server is lost, and its address refused the latest connection.
	lastContact  time.Time // Record.LastContact lags behind this while the server responds, to avoid disk writes.
	revokedAt    time.Time // When the revocation of its machine was noticed.
}

// New returns a Roster that knows the saved servers.
func New(opts Options) *Roster {
	never := func(netip.Addr) bool { return false }
	if opts.IsRevoked == nil {
		opts.IsRevoked = never
	}
	if opts.HasLeft == nil {
		opts.HasLeft = never
	}
	if opts.IsDismissed == nil {
		opts.IsDismissed = func(netip.AddrPort, time.Time) bool { return false }
	}
	if opts.JoinedAs == nil {
		opts.JoinedAs = func(netip.Addr) (string, bool) { return "", false }
	}
	if opts.IsStopDismissed == nil {
		opts.IsStopDismissed = func(netip.AddrPort, time.Time) bool { return false }
	}
	if opts.Save == nil {
		opts.Save = func(map[string]Record) {}
	}
	r := &Roster{opts: opts, started: time.Now(), known: make(map[uuid.UUID]*history), saved: opts.Saved}
	r.stopped = make(map[netip.AddrPort]Record)
	for _, record := range opts.Saved {
		if !record.StoppedAt.IsZero() {
			r.stopped[record.Address] = record
			continue
		}
		r.known[record.ID] = &history{Record: record, isRemembered: true, isSilent: true, lastContact: record.LastContact}
	}
	return r
}

// Of returns the other EDS servers among some members, as far as gossip alone can tell.
func Of(self uuid.UUID, members []*fleet.Member) List {
	return New(Options{Self: self, Members: func() []*fleet.Member { return members }}).Servers()
}

// RecordQuery records whether a server has responded to one of the queries that it is sent regularly.
func (r *Roster) RecordQuery(server uuid.UUID, responded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	h := r.known[server]
	if h == nil {
		return
	}
	if responded {
		h.lastContact = time.Now().UTC()
	}
	h.setSilent(!responded)
}

// setSilent also brings the saved time of the last contact up to date when an outage begins or ends, so that a dismissal
// covers the same outage after a restart.
func (h *history) setSilent(isSilent bool) {
	if isSilent != h.isSilent || h.lastContact.Sub(h.LastContact) >= contactSaveInterval {
		h.LastContact = h.lastContact
	}
	h.isSilent = isSilent
}

// Servers returns the other servers as they are now, and saves any change to those that are remembered. It reads the
// gossip pool on each call, so that a wait never acts on an outdated list. A nil Roster has no servers.
func (r *Roster) Servers() List {
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now, inPool := time.Now(), r.serversInPool()
	var list List
	for _, m := range inPool {
		if m.ID != r.opts.Self {
			list = append(list, r.classify(now, m, r.successorOf(m, inPool)))
		}
	}
	numActive := len(list.Active())
	r.trackStopped(now, list, numActive)
	for _, s := range list {
		h := r.known[s.ID]
		h.remember(s.State, numActive)
		h.AgentMachine = cmp.Or(r.agentNames[s.Gossip.Addr()], h.AgentMachine)
	}
	for id, h := range r.known {
		if _, listed := list.Find(id); listed {
			continue
		}
		if s, isLost := r.classifyAbsent(now, h, inPool, numActive); isLost {
			list = append(list, s)
		} else {
			delete(r.known, id)
		}
	}
	r.save()
	slices.SortFunc(list, func(a, b Server) int { return fleet.CompareIDs(a.Member, b.Member) })
	return list
}

// serversInPool returns the EDS servers that gossip lists and has not rejected. The caller holds mu.
func (r *Roster) serversInPool() []*fleet.Member {
	pool := r.opts.Members()
	if slicediff.Same(pool, r.pool) {
		return r.poolServers
	}
	r.pool = pool
	r.poolServers = nil
	for _, m := range pool {
		if m.Role == fleet.RoleEDS && m.Quarantine == "" {
			r.poolServers = append(r.poolServers, m)
		}
	}
	r.agentNames = agentsAlongside(r.poolServers, pool, r.opts.MachineTag)
	return r.poolServers
}

// successorOf returns the server that has taken over the address of m, or nil. Gossip takes a few seconds to notice
// that the previous process at an address has exited, so it may list both. Of two servers at one address, the successor
// is this server itself, or else the only one that is alive, or else the one that started later. Start times come last,
// because a clock may have been set back.
func (r *Roster) successorOf(m *fleet.Member, inPool []*fleet.Member) *fleet.Member {
	for _, other := range inPool {
		isAlive := other.Liveness == fleet.Alive
		switch {
		case other.ID == m.ID || other.Gossip != m.Gossip || !m.Gossip.IsValid():
		case other.ID == r.opts.Self:
			return other
		case isAlive != (m.Liveness == fleet.Alive):
			if isAlive {
				return other
			}
		case other.Started.After(m.Started):
			return other
		}
	}
	return nil
}

// classify returns the state of a server, which is that of the first row that applies. The caller holds mu.
//
//	Condition                                              State
//	its machine is revoked                                 Revoked
//	it has shut down cleanly                               Left
//	another process has its address                        Replaced
//	it has announced that it is shutting down              Leaving
//	it is dead, and its machine has left the fleet         Left
//	it does not respond, and that outage was dismissed     Dismissed
//	it is dead                                             Lost
//	otherwise                                              Active
func (r *Roster) classify(now time.Time, m, successor *fleet.Member) Server {
	h := r.historyOf(now, m)
	isDead := m.Liveness != fleet.Alive
	if isDead {
		h.setSilent(true)
	}
	s := Server{Member: m, StoppedAt: m.Since, LastContact: h.lastContact}
	switch {
	case r.opts.IsRevoked(m.Gossip.Addr()):
		s.State = Revoked
		if h.revokedAt.IsZero() {
			h.revokedAt = now
		}
		if !isDead || h.revokedAt.Before(m.Since) {
			s.StoppedAt = h.revokedAt
		}
	case m.Liveness == fleet.Left:
		s.State = Left
	case successor != nil:
		s.State = Replaced
		s.StoppedAt = successor.Since // Clients that know no other server can reconnect only from then on.
	case m.Endpoint.Health == fleet.Draining:
		s.State = Leaving
	case isDead && r.opts.HasLeft(m.Gossip.Addr()):
		s.State = Left
	case h.isSilent && r.opts.IsDismissed(m.Gossip, h.lastContact):
		s.State = Dismissed
	case isDead:
		s.State = Lost
		if !h.isRefusing {
			s.SilentUntil = r.silenceEnd(h.lastContact)
		}
	default:
		h.isRefusing = false
		s.State = Active
		s.StoppedAt = time.Time{}
	}
	return s
}

// historyOf returns the history of m, and starts one if m is new. The caller holds mu.
func (r *Roster) historyOf(now time.Time, m *fleet.Member) *history {
	if r.known[m.ID] == nil {
		r.known[m.ID] = &history{
			ID:          m.ID,
			Address:     m.Gossip,
			Started:     m.Started.UTC(),
			LastContact: now.UTC(),
			lastContact: now.UTC(),
		}
	}
	return r.known[m.ID]
}

// remember decides from a server's state whether its absence would be a problem.
func (h *history) remember(state State, numActive int) {
	switch state {
	case Active:
		h.isRemembered = true
		h.MostActive = max(h.MostActive, numActive)
	case Lost, Dismissed: // The server may still return, so nothing changes.
	default:
		h.isRemembered = false
	}
}

// classifyAbsent reports whether a server that gossip does not list is still lost. A server at another address replaces
// it if the fleet then has as many servers as ever, which is what happens in an auto-scaling group. The caller holds mu.
func (r *Roster) classifyAbsent(now time.Time, h *history, inPool []*fleet.Member, numActive int) (s Server, isLost bool) {
	isAddressTaken := slices.ContainsFunc(inPool, func(m *fleet.Member) bool { return m.Gossip == h.Address })
	if !h.isRemembered || isAddressTaken || numActive >= h.MostActive {
		return Server{}, false
	}
	s = r.classify(now, &fleet.Member{
		ID:       h.ID,
		Role:     fleet.RoleEDS,
		Gossip:   h.Address,
		Started:  h.Started,
		Liveness: fleet.Dead,
		Since:    h.lastContact,
	}, nil)
	s.Absent = true
	return s, s.State == Lost
}

// save passes the remembered servers to Options.Save if they have changed. The caller holds mu.
func (r *Roster) save() {
	var remembered []*history
	for _, h := range r.known {
		if h.isRemembered {
			remembered = append(remembered, h)
		}
	}
	if len(remembered) > maxRemembered {
		slices.SortFunc(remembered, func(a, b *history) int { return b.lastContact.Compare(a.lastContact) })
		for _, h := range remembered[maxRemembered:] {
			h.isRemembered = false
		}
		remembered = remembered[:maxRemembered]
	}
	records := make(map[string]Record, len(remembered))
	for _, h := range remembered {
		records[h.ID.String()] = h.Record
	}
	for _, record := range r.stopped {
		records[record.ID.String()] = record
	}
	if !maps.Equal(records, r.saved) {
		r.saved = records
		r.opts.Save(records)
	}
}
