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
	heardWithin = 5 * time.Second // a drain waits no longer for readers
	maxReaders  = 10_000          // each with one list, of one address as many as are left for the others; further ones are not shown
	maxName     = 200             // bytes of what a reader calls itself
	remembered  = 2 * time.Minute // since the last query
)

// readers remember who asks for what: operators see them, and a drain may wait for them.
type readers struct {
	mu    sync.Mutex
	known map[who]*reader
	by    map[netip.Addr]int // of known, by address
	swept time.Time
}

// who is a reader of one list. Readers at one address with the same name are one, unless a drain waits
// for them.
type who struct{ peer, name, service string }

// reader is guarded by the mutex of its table.
type reader struct {
	table       *readers
	party       netip.Addr
	peer        string // of its last query
	since, seen time.Time
	held        int
	index       uint64 // that it was sent last
	heard       uint64 // that it has asked with after that: it has read the answer
	ack         bool   // a drain waits for it
}

func newReaders() *readers {
	return &readers{known: make(map[who]*reader), by: make(map[netip.Addr]int)}
}

// note takes in a query.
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

// add remembers a reader if there is room. It looks for room once a second at most, since that takes a look at
// all readers. The caller holds mu.
func (t *readers) add(k who, r *reader) {
	full := func() bool { return t.by[r.party] >= maxReaders-len(t.known) }
	if full() && r.since.Sub(t.swept) >= time.Second {
		t.sweep(r.since)
	}
	if !full() {
		k.service = strings.Clone(k.service) // a part of its URL, which may be long
		t.known[k] = r
		t.by[r.party]++
	}
}

// sweep forgets readers that no longer ask. The caller holds mu.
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

// holds counts a query that is held, or no longer.
func (r *reader) holds(n int) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.held += n
	r.seen = time.Now()
}

// sent notes which state of the list r receives.
func (r *reader) sent(index uint64) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.index = index
}

// leave notes that r has ended its query: nothing waits for it until it asks again.
func (r *reader) leave() {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.ack = false
}

// Clients returns the readers, each with the services that it asks for. Their versions are indexes.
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

// Heard returns for an endpoint that left a service how many readers have heard of that, and names the
// others. Only readers count that asked for it, and only for a while. It returns nil if no endpoint
// has left lately, and of a nil Server.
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

// heard returns which state of a service's list each reader has read for which a drain waits.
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
