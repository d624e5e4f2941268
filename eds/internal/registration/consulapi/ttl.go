package consulapi

import (
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
)

// ttlScanInterval limits how often the countdowns of one machine are examined, because it may have thousands.
const ttlScanInterval = 100 * time.Millisecond

// ttlTable tracks the TTL checks whose updates arrive at this server. A local Consul agent knows that a missing update
// is the application's fault, but here the network may be the cause. A TTL therefore expires only at a moment when this
// server receives a request or a heartbeat from the same machine. The table is not saved, so the countdowns of a server
// that has stopped start again (see adoptTTLs). It is safe for concurrent use.
type ttlTable struct {
	mu       sync.Mutex
	machines map[netip.Addr]*machineTTLs
}

type machineTTLs struct {
	lastHeard, lastScan time.Time
	byCheckID           map[string]*countdown
}

type countdown struct {
	ttl     time.Duration
	updated time.Time // The last update from the application.
	start   time.Time // Later than updated if the countdown was restarted because updates may have been lost.
	// The stopped server that the updates went to, if any. The times are zero until the machine is in contact with this
	// one.
	adoptedFrom uuid.UUID
}

func (c *countdown) isAdopted() bool { return c.adoptedFrom != uuid.Nil }

// maxSilence returns how long the machine may be silent without casting doubt on a missed update. Even an outage that
// is shorter than the TTL lets it run out, if the outage begins just before an update is due. The usual gaps between an
// agent's heartbeats do not count as an outage.
func (c *countdown) maxSilence() time.Duration { return min(c.ttl, max(c.ttl/2, maxHeartbeatGap)) }

// adopt gives a check a countdown that starts at the next contact with its machine, unless it has one. One that
// was adopted from another server is replaced, because it has missed the updates that arrived in between.
func (t *ttlTable) adopt(machine netip.Addr, checkID string, ttl time.Duration, from uuid.UUID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.machines[machine] == nil {
		t.machines[machine] = &machineTTLs{byCheckID: make(map[string]*countdown)}
	}
	checks := t.machines[machine].byCheckID
	if c := checks[checkID]; c == nil || (c.isAdopted() && c.adoptedFrom != from) {
		checks[checkID] = &countdown{ttl: ttl, adoptedFrom: from}
	}
}

// renew starts the countdown of a check.
func (t *ttlTable) renew(machine netip.Addr, checkID string, ttl time.Duration, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.machines[machine] == nil {
		t.machines[machine] = &machineTTLs{lastHeard: now, byCheckID: make(map[string]*countdown)}
	}
	t.machines[machine].byCheckID[checkID] = &countdown{ttl: ttl, updated: now, start: now}
}

// forget stops the countdown of a check.
func (t *ttlTable) forget(machine netip.Addr, checkID string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.machines[machine]; m != nil {
		delete(m.byCheckID, checkID)
	}
}

// restart gives each check of a machine a full TTL, because updates may have been lost.
func (t *ttlTable) restart(machine netip.Addr, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.machines[machine]; m != nil {
		for _, c := range m.byCheckID {
			c.start = now
		}
	}
}

// isOverdue reports whether a check's last update is older than its TTL, whatever the cause.
func (t *ttlTable) isOverdue(machine netip.Addr, checkID string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.machines[machine]
	if m == nil || m.byCheckID[checkID] == nil {
		return false
	}
	c := m.byCheckID[checkID]
	return !c.updated.IsZero() && now.Sub(c.updated) > c.ttl
}

// isRunning reports whether a check has a countdown.
func (t *ttlTable) isRunning(machine netip.Addr, checkID string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.machines[machine] != nil && t.machines[machine].byCheckID[checkID] != nil
}

// recordContact notes that something has arrived from a machine. It removes and returns the checks that have expired.
// For each countdown, the first row that matches applies:
//
//	The countdown                                                             Result
//	was adopted, and this is the first contact                                It starts.
//	has time left                                                             It continues.
//	has run out, but the machine may have been cut off or this server paused  It starts again.
//	has run out                                                               The check expires.
func (t *ttlTable) recordContact(
	machine netip.Addr,
	now time.Time,
	knowledgeSince registry.KnowledgeFunc,
) (expired map[string]*countdown) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.machines[machine]
	if m == nil || now.Before(m.lastHeard) {
		return nil
	}
	silentSince := m.lastHeard
	m.lastHeard = now
	if now.Sub(m.lastScan) < ttlScanInterval {
		return nil
	}
	m.lastScan = now
	expired = make(map[string]*countdown)
	for id, c := range m.byCheckID {
		// The machine may have been cut off, in which case the update is about to arrive. The countdown is restarted
		// only once for this reason, because such gaps are normal on a machine whose other applications have longer
		// TTLs.
		mayHaveBeenCutOff := now.Sub(silentSince) > c.maxSilence() && c.start.Equal(c.updated)
		switch {
		case c.updated.IsZero():
			c.updated = now
			c.start = now
		case now.Sub(c.start) <= c.ttl:
		case mayHaveBeenCutOff || !knowledgeSince(c.start).MayTrustTiming():
			c.start = now
		default:
			expired[id] = c
			delete(m.byCheckID, id)
		}
	}
	return expired
}

// prune removes the countdowns of checks that no longer exist.
func (t *ttlTable) prune(exists func(machine netip.Addr, checkID string) bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.machines, func(machine netip.Addr, m *machineTTLs) bool {
		maps.DeleteFunc(m.byCheckID, func(id string, _ *countdown) bool { return !exists(machine, id) })
		return len(m.byCheckID) == 0
	})
}

// receivesUpdates reports whether the last request for an endpoint came to this server.
func (a *Agent) receivesUpdates(key probe.Key) bool {
	renewal, known := a.opts.Store.Renewal(key)
	return known && renewal.Server == a.opts.Self
}

// adoptTTLs takes over the TTL checks whose updates went to a server that has stopped, such as this server's previous
// process. Without a countdown they would keep passing for ever. Run calls it when the set of servers changes.
func (a *Agent) adoptTTLs(servers roster.List) {
	for _, reg := range a.opts.Store.List("") {
		if !lacksReceiver(reg, a.opts.Self, servers) {
			continue
		}
		machine, addrErr := machineOf(reg)
		rec, recordErr := recordOf(reg)
		if addrErr != nil || recordErr != nil {
			continue
		}
		for _, c := range rec.Checks {
			if !c.isProbed() && c.Status != critical {
				a.ttls.adopt(machine, c.ID, c.TTL, reg.Stamp.Server)
			}
		}
	}
}

// lacksReceiver reports whether no running server receives the updates of a registration. A server that is lost may only
// be cut off, and may be receiving them all the while.
func lacksReceiver(reg regstore.Registration, self uuid.UUID, servers roster.List) bool {
	if reg.State == regstore.Overdue { // The stamp is that of whichever server noticed it.
		return !slices.ContainsFunc(servers, func(s roster.Server) bool { return s.State == roster.Lost })
	}
	receiver, known := servers.Find(reg.Stamp.Server)
	mayBeReceiving := known && (receiver.IsRunning() || receiver.State == roster.Lost)
	return reg.Stamp.Server != self && !mayBeReceiving
}

// expireTTLs records that something has arrived from a machine, and makes its expired TTL checks critical.
func (a *Agent) expireTTLs(machine netip.Addr, heardAt time.Time) {
	for id, c := range a.ttls.recordContact(machine, heardAt, a.opts.KnowledgeSince) {
		reg, _, known := a.opts.Store.Find(checkLeaseName(machine, id))
		key := probe.Key{ID: reg.ID, Addr: reg.Addr}
		isResponsible := a.receivesUpdates(key) || (c.isAdopted() && lacksReceiver(reg, a.opts.Self, a.opts.Roster.Servers()))
		if !known || !isResponsible {
			continue
		}
		a.amend(key, func(rec *record) bool {
			i := rec.checkIndex(id)
			canExpire := i >= 0 && !rec.Checks[i].isProbed() && rec.Checks[i].Status != critical
			// A new countdown means that an update has just arrived.
			if !canExpire || a.ttls.isRunning(machine, id) {
				return false
			}
			rec.Checks[i].expire()
			return true
		})
	}
}

func (c *check) expire() {
	c.Status = critical
	c.Output = "TTL expired"
}
