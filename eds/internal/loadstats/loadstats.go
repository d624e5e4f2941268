// Package loadstats aggregates the load reports (LRS) that the xDS server receives from clients. For each endpoint and
// client, it tracks completed requests, failed requests and requests in flight. Drains, ramps, outlier detection and
// the API read the results. A client's data is discarded when it disconnects. The package has no clock, so callers pass
// the time.
package loadstats

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// Target is what a client counts requests for: one endpoint or, for gRPC clients, a whole locality. Only one of the
// fields is set.
type Place struct {
	Addr netip.AddrPort
	At   fleet.Locality
}

// Count is what a client reports for one target.
type Count struct {
	Done   uint64 // Requests completed since the previous report.
	Failed uint64 // The part of Done that got a 5xx response or could not connect.
	Active uint64 // Requests in flight.
}

// ServiceReport is the part of a report that covers one service. It may omit targets without requests.
type Service struct {
	Name   string
	Places []Counted
}

// TargetCount is a target and its request counts.
type Counted struct {
	Place
	Count
}

// Table holds the latest reports of all clients. It and its clients are safe for concurrent use. The caller must limit
// the number of clients, and remove unknown services and endpoints from reports.
type Table struct {
	began time.Time

	mu       sync.Mutex
	services map[string]*service
	clients  map[*Client]struct{}
	machines map[netip.Addr]*machine
	room     int                 // What is left of MaxSlots.
	untaken  map[string]Requests // Counts of deleted services that DrainCounts has not returned yet.

	moved latest.Signal
}

// MaxSlots limits the table's memory. Each service and each target that a client reports uses one slot of about 100
// bytes.
const MaxParts = 1_000_000

// serviceStats aggregates all clients' reports for one service.
type service struct {
	clients map[*Client]struct{} // The clients that report the service.
	total   Requests             // Counted for as long as the service has had clients.
	taken   Requests             // The part of total that DrainCounts has returned.
	recent  recent               // Recent requests to all targets.
	covered recent               // The time covered by recent reports, summed over all clients.
	places  map[Place]*load
}

// targetStats aggregates all clients' reports for one target.
type load struct {
	place  Place
	total  Requests // Counted for as long as some client has reported the target.
	active uint64
	recent recent
	parts  map[*Client]*part
}

// clientTargetStats holds one client's reports for one target.
type part struct {
	load   *load
	active uint64
	turn   uint32 // The last report that included the target.
	recent recent
}

// Client is a client that sends load reports.
type Client struct {
	Node string
	At   fleet.Locality

	counting Counting

	from     *machine
	table    *Table
	ask      func(every time.Duration)
	joined   time.Time
	turn     uint32    // Number of reports so far.
	last     time.Time // Zero before the first report.
	soon     time.Time // Until when the client reports at FastInterval. Zero if it does not.
	services map[string]*share
}

// clientServiceStats holds one client's reports for one service.
type share struct {
	turn    uint32
	covered recent
	parts   []*part
}

// New returns an empty Table.
func New(now time.Time) *Table {
	return &Table{began: now, services: make(map[string]*service), clients: make(map[*Client]struct{}), machines: make(map[netip.Addr]*machine), untaken: make(map[string]Requests), room: MaxParts, moved: latest.NewSignal()}
}

// Join adds a client, which must later call Leave. from is its machine (see fleet.Party). setInterval changes how often
// the client reports. It must not block, and is never called concurrently.
func (t *Table) Join(node string, at fleet.Locality, from netip.Addr, ask func(every time.Duration), now time.Time) *Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	ask(Interval)
	c := &Client{Node: node, table: t, ask: ask, joined: now, services: make(map[string]*share)}
	c.from, c.At = t.enter(from, at)
	t.clients[c] = struct{}{}
	return c
}

// Report records a load report, which replaces the client's previous counts of requests in flight.
func (c *Client) Report(report []Service, now time.Time) {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	since := Interval
	if c.turn++; c.turn > 1 {
		since = now.Sub(c.last)
	}
	covers := tally{over: uint32(since.Milliseconds())}
	c.last = now
	epoch := c.table.epoch(now)
	for _, s := range report {
		of, own := c.join(s.Name)
		if own == nil {
			continue
		}
		if own.turn != c.turn {
			own.turn = c.turn
			own.covered.add(covers, epoch)
			of.covered.add(covers, epoch)
		}
		for _, n := range s.Places {
			c.count(of, own, n, epoch)
		}
	}
	for name, own := range c.services {
		c.tidy(name, own, epoch)
	}
	c.pace(now)
}

// Leave removes the client and everything that it reported.
func (c *Client) Leave() {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	delete(c.table.clients, c)
	for name, own := range c.services {
		c.drop(name, own)
	}
	c.table.exit(c.from, c.At)
}

// statsFor returns the overall stats of a service and c's own, creating them if necessary. Both are nil if there is no
// free slot.
func (c *Client) join(name string) (*service, *share) {
	of, own := c.table.services[name], c.services[name]
	if own == nil && !c.take() {
		return nil, nil
	}
	if of == nil {
		of = &service{clients: make(map[*Client]struct{}), places: make(map[Place]*load)}
		c.table.services[name] = of
	}
	if own == nil {
		own = new(share)
		c.services[name] = own
		of.clients[c] = struct{}{}
	}
	return of, own
}

// record adds c's counts for one target. A report may list a target twice, because two Envoy clusters can use the same
// service.
func (c *Client) count(of *service, own *share, n Counted, epoch int32) {
	l := of.places[n.Place]
	if l == nil {
		l = &load{place: n.Place, parts: make(map[*Client]*part)}
	}
	p := l.parts[c]
	if p == nil {
		if !c.take() {
			return
		}
		p = &part{load: l}
		of.places[n.Place], l.parts[c], own.parts = l, p, append(own.parts, p)
	}
	active := n.Active
	if p.turn == c.turn {
		active += p.active
	}
	l.active += active - p.active
	p.turn, p.active = c.turn, active
	p.recent.add(n.tally(), epoch)
	l.recent.add(n.tally(), epoch)
	ended := Requests{n.Done, n.Failed}
	l.total, of.total = l.total.Plus(ended), of.total.Plus(ended)
	of.recent.add(n.tally(), epoch)
}

// prune deletes the service and targets that the latest report omits, but keeps targets with recently completed
// requests.
func (c *Client) tidy(name string, own *share, epoch int32) {
	if own.turn != c.turn {
		c.drop(name, own)
		return
	}
	own.parts = slices.DeleteFunc(own.parts, func(p *part) bool {
		if p.turn == c.turn {
			return false
		}
		p.load.active -= p.active
		p.active = 0
		if !p.recent.old(epoch) {
			return false
		}
		c.forget(name, p)
		return true
	})
}

func (c *Client) drop(name string, own *share) {
	for _, p := range own.parts {
		c.forget(name, p)
	}
	delete(c.services, name)
	c.give()
	of := c.table.services[name]
	if delete(of.clients, c); len(of.clients) == 0 {
		c.table.leave(name, of)
		delete(c.table.services, name)
	}
}

func (c *Client) forget(name string, p *part) {
	l := p.load
	l.active -= p.active
	c.give()
	if delete(l.parts, c); len(l.parts) == 0 {
		delete(c.table.services[name].places, l.place)
	}
}
