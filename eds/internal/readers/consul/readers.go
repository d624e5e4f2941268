package consul

import (
	"cmp"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	heardWithin = 5 * time.Second // The longest that a drain waits for readers.
	// Limits tracked pairs of reader and list. One address may use as many as remain free. Additional readers are
	// served but not shown.
	maxReaders = 10_000
	maxName    = 200             // In bytes.
	remembered = 2 * time.Minute // How long a reader is remembered after its last query.
)

// readerTable tracks which readers query which lists, so that operators can see them and drains can wait for them.
type readers struct {
	mu    sync.Mutex
	known map[who]*reader
	by    map[netip.Addr]int // The number of entries in known for each address.
	swept time.Time
}

// readerKey identifies a reader of one list. Readers with the same IP address and name are merged, unless drains wait
// for them, in which case each connection is tracked separately.
type who struct{ peer, name, service string }

// reader is the state of one readerKey. It is guarded by table.mu.
type reader struct {
	table       *readers
	party       netip.Addr
	peer        string // The remote address of the last query.
	since, seen time.Time
	held        int
	index       uint64 // The index in the last response.
	// The last sent index that the reader has queried with, which proves that it read the response.
	heard uint64
	ack   bool // Whether drains wait for this reader.
}

func newReaders() *readers {
	return &readers{known: make(map[who]*reader), by: make(map[netip.Addr]int)}
}

// recordQuery records a query and returns its reader.
func (t *readers) note(r *http.Request, service string, q query) *reader {
	now, k := time.Now(), who{r.RemoteAddr, cmp.Or(r.Header.Get(fleet.ActorHeader), r.UserAgent()), service}
	if addr, err := netip.ParseAddrPort(k.peer); err == nil && !q.ack {
		k.peer = addr.Addr().String()
	}
	k.name = sanitize.Clean(sanitize.Clip(k.name, maxName))
	t.mu.Lock()
	defer t.mu.Unlock()
	known := t.known[k]
	if known == nil {
		known = &reader{table: t, party: fleet.PartyOf(r.RemoteAddr), since: now}
		t.add(k, known)
	}
	known.peer, known.seen, known.ack = r.RemoteAddr, now, q.ack
	if q.index == known.index {
		known.heard = q.index
	}
	return known
}

// add tracks a reader if there is room. A full table is swept at most once a second, because that scans all readers.
// The caller must hold mu.
func (t *readers) add(k who, r *reader) {
	full := func() bool { return t.by[r.party] >= maxReaders-len(t.known) }
	if full() && r.since.Sub(t.swept) >= time.Second {
		t.sweep(r.since)
	}
	if !full() {
		k.service = strings.Clone(k.service) // Avoid retaining the whole URL, which may be long.
		t.known[k] = r
		t.by[r.party]++
	}
}

// sweep removes readers that have stopped querying. The caller must hold mu.
func (t *readers) sweep(now time.Time) {
	t.swept = now
	maps.DeleteFunc(t.known, func(_ who, r *reader) bool {
		if r.held > 0 || now.Sub(r.seen) < remembered {
			return false
		}
		if t.by[r.party]--; t.by[r.party] == 0 {
			delete(t.by, r.party)
		}
		return true
	})
}

// addBlocking adds n to the reader's number of blocking queries.
func (r *reader) holds(n int) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.held += n
	r.seen = time.Now()
}

// recordSent records the index that is sent to r.
func (r *reader) sent(index uint64) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.index = index
}

// stopAcking records that r abandoned its query. Drains do not wait for it until it queries again.
func (r *reader) leave() {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.ack = false
}

// Clients returns the readers, each with the services that it queries. The versions are Consul indexes.
func (s *Server) Clients() []ledger.Client {
	t := s.readers
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(time.Now())
	at, list := make(map[who]int), []ledger.Client{}
	keys := slices.SortedFunc(maps.Keys(t.known), func(a, b who) int {
		return cmp.Or(strings.Compare(a.peer, b.peer), strings.Compare(a.name, b.name), strings.Compare(a.service, b.service))
	})
	for _, k := range keys {
		r, one := t.known[k], who{peer: k.peer, name: k.name}
		i, known := at[one]
		if !known {
			i = len(list)
			at[one], list = i, append(list, ledger.Client{Node: k.name, Transport: ledger.TransportConsul, Peer: r.peer, Connected: r.since, Seen: r.seen})
		}
		c := &list[i]
		if r.since.Before(c.Connected) {
			c.Connected = r.since
		}
		if r.seen.After(c.Seen) {
			c.Seen, c.Peer = r.seen, r.peer
		}
		if k.service != "" {
			c.Services = append(c.Services, ledger.Progress{Name: k.service, Sent: version(r.index), Acked: version(r.heard)})
		}
	}
	return list
}

func version(index uint64) string {
	if index == 0 {
		return ""
	}
	return strconv.FormatUint(index, 10)
}

// DrainProgress returns a function that reports, for an endpoint that has left the service, how many readers have
// acknowledged the removal and which have not. It only considers readers that opted in with rollcall-ack=1, and only
// for maxAckWait. It returns nil if no endpoint has left recently or if s is nil.
func (s *Server) Heard(service string) func(netip.AddrPort) (have int, behind []string) {
	if s == nil {
		return nil
	}
	left := s.lists.departures(service, time.Now())
	if len(left) == 0 {
		return nil
	}
	heard := s.readers.heard(service)
	return func(addr netip.AddrPort) (have int, behind []string) {
		index, lately := left[addr]
		for name, at := range heard {
			switch {
			case !lately:
			case at >= index:
				have++
			default:
				behind = append(behind, name)
			}
		}
		return have, behind
	}
}

// ackedIndexes returns the acknowledged index of each reader of a service that drains wait for.
func (t *readers) heard(service string) map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	heard := make(map[string]uint64)
	for k, r := range t.known {
		if k.service == service && r.ack {
			heard[k.name+" at "+k.peer] = r.heard
		}
	}
	return heard
}
