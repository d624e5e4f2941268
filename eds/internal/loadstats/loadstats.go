// Package loadstats keeps what clients report of their requests: for each endpoint and client how many
// ended, how many of these failed, and how many are in flight. It forgets what a client reported
// once that client leaves. It has no clock: the time is an argument.
package loadstats

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
)

// Place is what a client counts requests for: an endpoint, or all endpoints of a locality, by which
// gRPC clients count. One of the two is zero.
type Place struct {
	Addr netip.AddrPort
	At   fleet.Locality
}

// Count is what a client reports of a place.
type Count struct {
	Done   uint64 // requests that ended since the report before
	Failed uint64 // of them, those that were answered with 5xx or found no connection
	Active uint64 // requests in flight
}

// Service is the part of a report about one service. Places without requests may be left out.
type Service struct {
	Name   string
	Places []Counted
}

// Counted is a place with its requests.
type Counted struct {
	Place
	Count
}

// Table has the latest reports of all clients. Its methods, and those of its clients, may be called
// from any goroutine. The caller bounds the clients, and leaves out of reports what it does not know.
type Table struct {
	began time.Time

	mu       sync.Mutex
	services map[string]*service
	clients  map[*Client]struct{}
	machines map[netip.Addr]*machine
	room     int                 // for further services and places of clients
	untaken  map[string]Requests // of services of which no client reports any longer; see Take

	moved latest.Signal
}

// MaxParts bounds the services and places of all clients together. Each takes some 100 bytes.
const MaxParts = 1_000_000

// service is what clients report of one service.
type service struct {
	clients map[*Client]struct{} // that report of it
	total   Requests             // since there were clients
	taken   Requests             // of it, by Take
	recent  recent               // of all places
	covered recent               // by all reports, of all clients
	places  map[Place]*load
}

// load is what all clients report of a place.
type load struct {
	place  Place
	total  Requests // since a client reports of it
	active uint64
	recent recent
	parts  map[*Client]*part
}

// part is what one client reports of it.
type part struct {
	load   *load
	active uint64
	turn   uint32 // the last report that had it
	recent recent
}

// Client is one that reports.
type Client struct {
	Node string
	At   fleet.Locality

	counting Counting

	from     *machine
	table    *Table
	ask      func(every time.Duration)
	joined   time.Time
	turn     uint32    // counts its reports
	last     time.Time // when it reported; zero: not yet
	soon     time.Time // until then it is to report sooner; zero: no longer
	services map[string]*share
}

// share is what one client reports of a service.
type share struct {
	turn    uint32
	covered recent
	parts   []*part
}

// New returns an empty Table.
func New(now time.Time) *Table {
	return &Table{began: now, services: make(map[string]*service), clients: make(map[*Client]struct{}), machines: make(map[netip.Addr]*machine), untaken: make(map[string]Requests), room: MaxParts, moved: latest.NewSignal()}
}

// Join adds a client, which must Leave; from is its machine (fleet.Party). ask makes it report at another
// interval; it must not wait, and is not called by two goroutines at once.
func (t *Table) Join(node string, at fleet.Locality, from netip.Addr, ask func(every time.Duration), now time.Time) *Client {
	t.mu.Lock()
	defer t.mu.Unlock()
	ask(Interval)
	c := &Client{Node: node, table: t, ask: ask, joined: now, services: make(map[string]*share)}
	c.from, c.At = t.enter(from, at)
	t.clients[c] = struct{}{}
	return c
}

// Report replaces what the client reported before.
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

// Leave forgets what the client reported.
func (c *Client) Leave() {
	c.table.mu.Lock()
	defer c.table.mu.Unlock()
	delete(c.table.clients, c)
	for name, own := range c.services {
		c.drop(name, own)
	}
	c.table.exit(c.from, c.At)
}

// join returns a service, and what c reports of it; nil if there is no room.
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

// count counts what c reports of a place. A report may have it twice: two clusters of an Envoy may
// be of one service.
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

// tidy forgets what the latest report no longer has, but for requests that ended a moment ago.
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
