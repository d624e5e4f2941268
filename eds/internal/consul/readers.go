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

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	maxAckWait = 5 * time.Second // The longest that a drain waits for readers.
	// Limits the tracked pairs of reader and list. One IP address may use at most half of the room that other addresses
	// leave free, so it cannot fill the table. Additional readers are served but not shown.
	maxReaders       = 10_000
	maxReaderNameLen = 200             // In bytes.
	readerTTL        = 2 * time.Minute // How long a reader is remembered after its last query.
)

// readerTable tracks which readers query which lists. A reader is a tool that reads this Consul API, such as
// consul-template. The table lets operators see the readers, and lets a draining endpoint wait until they have stopped
// using it.
//
// Consul's protocol has no acknowledgements, so they are inferred from the index that numbers each version of a list. A
// reader that was sent index 42 and then queries with index=42 has acknowledged that version.
type readerTable struct {
	mu           sync.Mutex
	known        map[readerKey]*reader
	countByParty map[netip.Addr]int // The number of tracked readers at each IP address, grouped by fleet.Party.
	lastSweep    time.Time
}

// readerKey identifies a reader of one list. Readers with the same IP address and name are merged, unless drains wait
// for them, in which case each connection is tracked separately.
type readerKey struct{ remoteAddr, name, service string }

// reader is the state of one readerKey. It is guarded by table.mu.
type reader struct {
	table               *readerTable
	party               netip.Addr
	remoteAddr          string // The remote address of the last query.
	firstSeen, lastSeen time.Time
	numBlocking         int
	sentIndex           uint64 // The index in the last response.
	// The last sent index that the reader has queried with, which proves that it read the response.
	ackedIndex   uint64
	blocksDrains bool // Whether drains wait for this reader, which it requests with rollcall-ack=1.
}

func newReaderTable() *readerTable {
	return &readerTable{known: make(map[readerKey]*reader), countByParty: make(map[netip.Addr]int)}
}

// recordQuery records a query and returns its reader.
func (t *readerTable) recordQuery(r *http.Request, service string, q query) *reader {
	now, k := time.Now(), readerKey{r.RemoteAddr, cmp.Or(r.Header.Get(fleet.ActorHeader), r.UserAgent()), service}
	if addr, err := netip.ParseAddrPort(k.remoteAddr); err == nil && !q.blocksDrains {
		k.remoteAddr = addr.Addr().String()
	}
	k.name = sanitize.Clean(sanitize.Clip(k.name, maxReaderNameLen))
	t.mu.Lock()
	defer t.mu.Unlock()
	entry := t.known[k]
	if entry == nil {
		entry = &reader{table: t, party: fleet.PartyOf(r.RemoteAddr), firstSeen: now}
		t.add(k, entry)
	}
	entry.remoteAddr, entry.lastSeen, entry.blocksDrains = r.RemoteAddr, now, q.blocksDrains
	if q.index == entry.sentIndex {
		entry.ackedIndex = q.index
	}
	return entry
}

// add tracks a reader if there is room. A full table is swept at most once a second, because that scans all readers.
// The caller must hold mu.
func (t *readerTable) add(k readerKey, r *reader) {
	full := func() bool { return t.countByParty[r.party] >= maxReaders-len(t.known) }
	if full() && r.firstSeen.Sub(t.lastSweep) >= time.Second {
		t.sweep(r.firstSeen)
	}
	if !full() {
		k.service = strings.Clone(k.service) // Avoid retaining the whole URL, which may be long.
		t.known[k] = r
		t.countByParty[r.party]++
	}
}

// sweep removes readers that have stopped querying. The caller must hold mu.
func (t *readerTable) sweep(now time.Time) {
	t.lastSweep = now
	maps.DeleteFunc(t.known, func(_ readerKey, r *reader) bool {
		if r.numBlocking > 0 || now.Sub(r.lastSeen) < readerTTL {
			return false
		}
		if t.countByParty[r.party]--; t.countByParty[r.party] == 0 {
			delete(t.countByParty, r.party)
		}
		return true
	})
}

// addBlocking adds n to the reader's number of blocking queries.
func (r *reader) addBlocking(n int) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.numBlocking += n
	r.lastSeen = time.Now()
}

// recordSent records the index that is sent to r.
func (r *reader) recordSent(index uint64) {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.sentIndex = index
}

// stopAcking records that r abandoned its query. Drains do not wait for it until it queries again.
func (r *reader) stopAcking() {
	r.table.mu.Lock()
	defer r.table.mu.Unlock()
	r.blocksDrains = false
}

// Clients returns the readers, each with the services that it queries. The versions are Consul indexes.
func (s *Server) Clients() []ledger.Client {
	t := s.readers
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sweep(time.Now())
	positions, list := make(map[readerKey]int), []ledger.Client{}
	keys := slices.SortedFunc(maps.Keys(t.known), func(a, b readerKey) int {
		return cmp.Or(strings.Compare(a.remoteAddr, b.remoteAddr),
			strings.Compare(a.name, b.name), strings.Compare(a.service, b.service))
	})
	for _, k := range keys {
		r, clientKey := t.known[k], readerKey{remoteAddr: k.remoteAddr, name: k.name}
		i, known := positions[clientKey]
		if !known {
			i = len(list)
			positions[clientKey], list = i, append(list, ledger.Client{
				Node:      k.name,
				Transport: ledger.TransportConsul,
				Peer:      r.remoteAddr,
				Connected: r.firstSeen,
				Seen:      r.lastSeen,
			})
		}
		c := &list[i]
		if r.firstSeen.Before(c.Connected) {
			c.Connected = r.firstSeen
		}
		if r.lastSeen.After(c.Seen) {
			c.Seen, c.Peer = r.lastSeen, r.remoteAddr
		}
		if k.service != "" {
			c.Services = append(c.Services,
				ledger.Progress{Name: k.service, Sent: formatIndex(r.sentIndex), Acked: formatIndex(r.ackedIndex)})
		}
	}
	return list
}

func formatIndex(index uint64) string {
	if index == 0 {
		return ""
	}
	return strconv.FormatUint(index, 10)
}

// DrainTracker holds the versions of the catalog that a Server has served, and what its readers have acknowledged. It
// can be created before the Server, because the Server's Agent itself depends on DrainProgress.
type DrainTracker struct {
	versions versionTable
	readers  *readerTable
}

// NewDrainTracker returns a DrainTracker for one Server. The snapshot function returns the latest Snapshot.
func NewDrainTracker(snapshot func() *registry.Snapshot) *DrainTracker {
	return &DrainTracker{versions: newVersionTable(snapshot), readers: newReaderTable()}
}

// DrainProgress returns a function that reports, for an endpoint that has left the service, how many readers have
// acknowledged the removal and which have not. It only considers readers that opted in with rollcall-ack=1, and only
// for maxAckWait. It returns nil if no endpoint has left recently or if d is nil.
func (d *DrainTracker) DrainProgress(service string) func(netip.AddrPort) (acked int, behind []string) {
	if d == nil {
		return nil
	}
	departureIndexes := d.versions.departures(service, time.Now())
	if len(departureIndexes) == 0 {
		return nil
	}
	ackedIndexes := d.readers.ackedIndexes(service)
	return func(addr netip.AddrPort) (acked int, behind []string) {
		index, leftRecently := departureIndexes[addr]
		for name, ackedIndex := range ackedIndexes {
			switch {
			case !leftRecently:
			case ackedIndex >= index:
				acked++
			default:
				behind = append(behind, name)
			}
		}
		return acked, behind
	}
}

// ackedIndexes returns the acknowledged index of each reader of a service that drains wait for.
func (t *readerTable) ackedIndexes(service string) map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	acked := make(map[string]uint64)
	for k, r := range t.known {
		if k.service == service && r.blocksDrains {
			acked[k.name+" at "+k.remoteAddr] = r.ackedIndex
		}
	}
	return acked
}
