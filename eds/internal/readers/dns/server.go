// Package dns answers resolvers: which endpoints of a service are in service, as A, AAAA and SRV
// records. It follows Snapshots, and knows beside them which service had which name before.
//
// Addresses are in another order each time. The largest weight of SRV records is about 65535, and the others are in proportion.
// Of two services that differ in case alone, the one that was there first keeps the name while it has endpoints. Names outside
// of the domain are refused, and queries from networks that are not allowed are dropped.
package dns

import (
	"context"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
	"github.com/rollcall-fleet/rollcall/internal/util/latest"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// Why a client got no answer, or a short one over UDP.
const (
	RefusedNetwork = "dns_network" // it may not ask
	RefusedRate    = "dns_rate"    // its network asks too often
)

// Refusals are all reasons.
var Refusals = []string{RefusedNetwork, RefusedRate}

// Defaults of Options.
const (
	DefaultDomain = "rollcall."
	DefaultRate   = 10_000
)

// Options configure a Server.
type Options struct {
	Domain string         // below which the services are
	Zone   string         // whose endpoints have priority in SRV records; "": none has
	Allow  []netip.Prefix // who may ask, beside this machine; none: everyone
	Rate   int            // answers per second to a network over UDP, and to an address over TCP; 0 or less: no limit

	Owners map[string]string       // which service had which name before a restart
	Store  func(map[string]string) // receives them when they change, and does not block; may be nil

	Refused func(reason string)
	Panics  panics.Catcher
	Logger  *slog.Logger
}

// Server answers queries. Update has one caller, Run one owner.
type Server struct {
	Options
	again  *slog.Logger // for what each turn of a loop may say
	domain domain
	latest latest.Value[*registry.Snapshot]
	zone   atomic.Pointer[zone]
	rates  *ratelimit.Table // over UDP, by network

	overTCP *ratelimit.Table // by address
	retries retries
}

// longest is the longest that a change waits for the next one. Resolvers keep an answer for longer.
const longest = 500 * time.Millisecond

// CheckDomain reports why text cannot be a domain of services.
func CheckDomain(text string) error {
	_, err := newDomain(text, "")
	return err
}

// New returns a Server that answers SERVFAIL until a Snapshot has settled.
func New(opts Options) (*Server, error) {
	d, err := newDomain(opts.Domain, opts.Zone)
	if err != nil {
		return nil, err
	}
	s := &Server{
		Options: opts, again: logthrottle.Logger(opts.Logger), domain: d, latest: latest.New[*registry.Snapshot](),
		rates: ratelimit.New(opts.Rate, opts.Rate), overTCP: ratelimit.New(opts.Rate, opts.Rate), retries: retries{told: make(map[netip.Addr]time.Time)},
	}
	s.zone.Store(&zone{domain: d, owners: opts.Owners})
	return s, nil
}

// Update hands over a Snapshot. It never blocks.
func (s *Server) Update(snap *registry.Snapshot) { s.latest.Put(snap) }

// Serve answers at both ports, and follows Snapshots, until ctx ends.
func (s *Server) Serve(ctx context.Context, udp *net.UDPConn, tcp net.Listener) {
	var serving sync.WaitGroup
	serving.Go(func() { s.ServeUDP(ctx, udp) })
	serving.Go(func() { s.ServeTCP(ctx, tcp) })
	s.Run(ctx)
	serving.Wait()
}

// Run follows Snapshots until ctx ends.
func (s *Server) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-s.latest:
			began := time.Now()
			s.follow(snap)
			select { // changes that follow each other closely take a tenth of a processor at most
			case <-ctx.Done():
			case <-time.After(min(9*time.Since(began), longest)):
			}
		}
	}
}

// Gaps returns what resolvers do not find. s may be nil.
func (s *Server) Gaps() Gaps {
	if s == nil {
		return Gaps{}
	}
	return s.zone.Load().Gaps
}

func (s *Server) follow(snap *registry.Snapshot) {
	last := s.zone.Load()
	next := s.domain.newZone(snap, last)
	s.zone.Store(next)
	if s.Store != nil && !maps.Equal(next.owners, last.owners) {
		s.Store(next.owners)
	}
	for _, name := range next.Unnamed {
		if _, told := slices.BinarySearch(last.Unnamed, name); !told {
			s.Logger.Warn("service has no name in DNS: want up to 62 letters, digits, hyphens and underscores", "service", name)
		}
	}
	for _, t := range next.Taken {
		if !slices.Contains(last.Taken, t) {
			s.Logger.Warn("service is not in DNS, since the name of another one differs in upper and lower case alone: rename one of them", "service", t.Service, "other", t.By)
		}
	}
}

// allowed reports whether a client may ask. Those of this machine always may.
func (s *Server) allowed(client netip.Addr) bool {
	if len(s.Allow) == 0 || client.IsLoopback() || slices.ContainsFunc(s.Allow, func(p netip.Prefix) bool { return p.Contains(client) }) {
		return true
	}
	s.Refused(RefusedNetwork)
	return false
}

// answerUDP writes the answer for a client into b. The networks that ask too often may be those of a
// victim whose address the queries have: they get answers that are no longer than the queries, and
// which make a resolver ask again over TCP.
func (s *Server) answerUDP(b, msg []byte, client netip.Addr, now time.Time) []byte {
	client = client.Unmap()
	if !s.allowed(client) {
		return nil
	}
	ok, _ := s.rates.Allow(network(client), now)
	if !ok {
		s.Refused(RefusedRate)
		return short(b, msg)
	}
	b = s.answer(b, msg, client, false)
	if b != nil && b[2]&truncated != 0 && !s.retries.tell(client, now) {
		b[2] &^= truncated
	}
	return b
}

// answer is called for each query.
func (s *Server) answer(b, msg []byte, client netip.Addr, tcp bool) (answer []byte) {
	defer s.Panics.Catch(panics.DNS, func(any) { answer = nil })
	return s.zone.Load().answer(b, msg, asker{tcp: tcp, place: scatter(client), turn: int(rand.Int32())})
}

// network is what shares an allowance: a /24 of IPv4, a /56 of IPv6.
func network(client netip.Addr) netip.Addr {
	bits := 24
	if client.Is6() {
		bits = 56
	}
	p, _ := client.Prefix(bits) // of a valid address
	return p.Addr()
}
