package ledger

import (
	"maps"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

// Limits on measuring how long clients take to acknowledge a removal.
const (
	// Minimum age before a removal is reported, so that the report's readers already know of the removal.
	removalLeast = 100 * time.Millisecond
	removalMost  = time.Minute // Clients that are still behind after this long are no longer waited for.
	maxRemovals  = 1000        // Further concurrent removals are not measured.
	maxTimes     = 1024        // When a removal has this many samples, every second sample is discarded.
	maxLate      = 5
)

// Removed identifies an endpoint that is no longer served.
type Removed struct {
	Addr netip.AddrPort
	ID   uuid.UUID // ID identifies the process that was at Addr.
}

// SlowClient is a client that was among the last to acknowledge a removal.
type Late struct {
	Node string
	Took time.Duration
}

// Removal reports how long the clients of a service took to acknowledge a push that removed endpoints. Ledger.Changes
// uses the same type for pushes that added or changed endpoints.
type Removal struct {
	Service   string
	Endpoints []Removed
	At        time.Time
	Clients   int
	Median    time.Duration
	Worst     []Late // Worst lists the slowest clients, slowest first.
}

// measurement is a Removal that is still being measured.
type removal struct {
	Removal
	seq    uint64
	times  []time.Duration // Ascending, because samples are appended as the ACKs arrive.
	stride int             // One ACK in stride is sampled.
	late   []lateClient    // The latest clients to acknowledge, in order of arrival.
}

type lateClient struct {
	client *Account
	took   time.Duration
}

// latencyTracker measures the pushes that not all clients have acknowledged yet. Its mutex must be locked after all
// others.
type removals struct {
	added bool        // If true, added and changed endpoints are measured too.
	some  atomic.Bool // True if any measurement is open. Most ACKs arrive while none is, and can skip the lock.

	mu    sync.Mutex
	open  map[string][]*removal // Keyed by service, because a client may acknowledge a thousand services at once.
	count int
}

func (r *removals) begin(service string, seq uint64, removed []Removed) {
	if len(removed) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.count == maxRemovals {
		return
	}
	if r.open == nil {
		r.open = make(map[string][]*removal)
	}
	r.open[service] = append(r.open[service], &removal{Removal: Removal{Service: service, Endpoints: removed, At: time.Now()}, seq: seq, stride: 1})
	r.count++
	r.some.Store(true)
}

// recordAck records that a client's acknowledged push for a service advanced from one sequence number to another. A
// client that had acknowledged nothing before never had the removed endpoints, but it may have been waiting for the
// added ones.
func (r *removals) acked(c *Account, service string, from, to uint64) {
	if r == nil || from == 0 && !r.added || !r.some.Load() {
		return
	}
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.open[service] {
		if r.concerns(m, c, from) && m.seq <= to {
			m.note(c, now.Sub(m.At))
		}
	}
}

// isWaitingFor reports whether m still needs an ACK from c, which has acknowledged the service up to push seq.
func (r *removals) concerns(m *removal, c *Account, seq uint64) bool {
	return seq < m.seq && (seq > 0 || r.added && c.connected.Before(m.At))
}

func (m *removal) note(c *Account, took time.Duration) {
	if m.Clients++; m.Clients%m.stride == 0 {
		m.times = append(m.times, took)
	}
	if len(m.times) == maxTimes {
		for i := range maxTimes / 2 {
			m.times[i] = m.times[2*i+1]
		}
		m.times, m.stride = m.times[:maxTimes/2], 2*m.stride
	}
	if len(m.late) == maxLate {
		m.late = slices.Delete(m.late, 0, 1)
	}
	m.late = append(m.late, lateClient{c, took})
}

// takeFinished removes and returns the measurements that all clients have acknowledged or that have timed out.
func (r *removals) end(now time.Time, acked map[string]uint64) (ended []*removal) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for service, open := range r.open {
		open = slices.DeleteFunc(open, func(m *removal) bool {
			age := now.Sub(m.At)
			over := age >= removalMost || age >= removalLeast && acked[service] >= m.seq
			if over {
				ended = append(ended, m)
			}
			return over
		})
		if r.open[service] = open; len(open) == 0 {
			delete(r.open, service)
		}
	}
	r.count -= len(ended)
	r.some.Store(r.count > 0)
	return ended
}

func (r *removals) services() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Keys(r.open))
}

// Removals returns the removals that clients have finished acknowledging since the last call. A client that has not
// acknowledged after a minute is counted with that duration.
func (l *Ledger) Removals(now time.Time) []Removal { return l.ended(&l.removals, now) }

// MeasureChanges enables Changes. It must be called before any client connects.
func (l *Ledger) MeasureChanges() { l.changes = &removals{added: true} }

// Changes is like Removals, but covers every push that changed served endpoints.
func (l *Ledger) Changes(now time.Time) []Removal { return l.ended(l.changes, now) }

func (l *Ledger) ended(r *removals, now time.Time) []Removal {
	names := r.services()
	if len(names) == 0 {
		return nil
	}
	acked := make(map[string]uint64, len(names))
	for _, name := range names {
		acked[name] = math.MaxUint64
	}
	l.mu.Lock()
	for c := range l.acking(now) {
		c.Acks.lower(acked)
	}
	l.mu.Unlock()
	var list []Removal
	for _, m := range r.end(now, acked) {
		if now.Sub(m.At) >= removalMost {
			l.addBehind(r, m, now)
		}
		if m.Clients == 0 {
			continue
		}
		m.Median = m.times[len(m.times)/2]
		l.mu.Lock()
		for _, late := range slices.Backward(m.late) {
			m.Worst = append(m.Worst, Late{late.client.node, late.took})
		}
		l.mu.Unlock()
		list = append(list, m.Removal)
	}
	return list
}

// addUnackedClients adds a sample for each client that has not acknowledged m.
func (l *Ledger) addBehind(r *removals, m *removal, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.acking(now) {
		if seq, asked := c.Acks.seq(m.Service); asked && r.concerns(m, c, seq) {
			m.note(c, now.Sub(m.At))
		}
	}
}
