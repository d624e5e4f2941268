// Package dns is an authoritative DNS server that returns the endpoints of each service that are in service, as A, AAAA
// and SRV records. The EDS server passes it the registry's Snapshots. Its only other state is which service owns which
// name.
//
// Addresses are rotated in each response. SRV weights are scaled so that the largest is about 65535. If two services
// differ only in case, the older one keeps the name while it has endpoints. Names outside the domain get REFUSED, and
// queries from networks that are not allowed are dropped.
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

// The reasons why a query is dropped, delayed or given a truncated response. They are metric label values.
const (
	RefusedNetwork = "dns_network" // The client's network is not allowed.
	RefusedRate    = "dns_rate"    // The client has exceeded its rate limit.
)

// Refusals lists all of these reasons.
var Refusals = []string{RefusedNetwork, RefusedRate}

// The default values of Options.
const (
	DefaultDomain = "rollcall."
	DefaultRate   = 10_000
)

// Options configure a Server.
type Options struct {
	Domain string         // The parent domain of all service names.
	Zone   string         // Endpoints in this availability zone have priority in SRV records. Optional.
	Allow  []netip.Prefix // The networks that may query, in addition to loopback. Empty allows all.
	// Responses per second, per network over UDP and per address over TCP. Zero or less means no limit.
	Rate int

	Owners map[string]string // The service that owned each label before the restart.
	// Called with the new owners when they change. It must not block, and may be nil.
	Store func(map[string]string)

	Refused func(reason string)
	Panics  panics.Catcher
	Logger  *slog.Logger
}

// Server answers DNS queries. Update and Run must each be called from only one goroutine.
type Server struct {
	Options
	throttledLog *slog.Logger // For errors that a loop may hit on every iteration.
	domain       domain
	latest       latest.Value[*registry.Snapshot]
	zone         atomic.Pointer[zone]
	udpLimits    *ratelimit.Table // Keyed by network.

	tcpLimits  *ratelimit.Table // Keyed by address.
	tcpRetries tcpRetryTracker
}

// maxRebuildDelay is the longest pause between two rebuilds of the zone. It is shorter than the TTL of the records.
const maxRebuildDelay = 500 * time.Millisecond

// CheckDomain returns an error if text cannot be used as the domain.
func CheckDomain(text string) error {
	_, err := newDomain(text, "")
	return err
}

// New returns a Server. It answers SERVFAIL until the EDS server has settled, that is, finished discovering the fleet
// after startup.
func New(opts Options) (*Server, error) {
	d, err := newDomain(opts.Domain, opts.Zone)
	if err != nil {
		return nil, err
	}
	s := &Server{
		Options:      opts,
		throttledLog: logthrottle.Logger(opts.Logger),
		domain:       d,
		latest:       latest.New[*registry.Snapshot](),
		udpLimits:    ratelimit.New(opts.Rate, opts.Rate),
		tcpLimits:    ratelimit.New(opts.Rate, opts.Rate),
		tcpRetries:   tcpRetryTracker{truncatedAt: make(map[netip.Addr]time.Time)},
	}
	s.zone.Store(&zone{domain: d, owners: opts.Owners})
	return s, nil
}

// Update passes a new Snapshot to Run. It never blocks.
func (s *Server) Update(snap *registry.Snapshot) { s.latest.Put(snap) }

// Serve answers queries over UDP and TCP, and applies new Snapshots, until ctx is done.
func (s *Server) Serve(ctx context.Context, udp *net.UDPConn, tcp net.Listener) {
	var serving sync.WaitGroup
	serving.Go(func() { s.ServeUDP(ctx, udp) })
	serving.Go(func() { s.ServeTCP(ctx, tcp) })
	s.Run(ctx)
	serving.Wait()
}

// Run rebuilds the zone from each new Snapshot until ctx is done.
func (s *Server) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case snap := <-s.latest:
			began := time.Now()
			s.rebuildZone(snap)
			select { // Pause, so that frequent changes use at most 10% of a CPU.
			case <-ctx.Done():
			case <-time.After(min(9*time.Since(began), maxRebuildDelay)):
			}
		}
	}
}

// Gaps returns what resolvers currently cannot find. The receiver may be nil.
func (s *Server) Gaps() Gaps {
	if s == nil {
		return Gaps{}
	}
	return s.zone.Load().Gaps
}

func (s *Server) rebuildZone(snap *registry.Snapshot) {
	last := s.zone.Load()
	next := s.domain.newZone(snap, last)
	s.zone.Store(next)
	if s.Store != nil && !maps.Equal(next.owners, last.owners) {
		s.Store(next.owners)
	}
	for _, name := range next.Unnamed {
		if _, logged := slices.BinarySearch(last.Unnamed, name); !logged {
			s.Logger.Warn("service has no name in DNS: want up to 62 letters, digits, hyphens and underscores",
				"service", name)
		}
	}
	for _, conflict := range next.Conflicts {
		if !slices.Contains(last.Conflicts, conflict) {
			s.Logger.Warn("service is not in DNS, because its name differs from another only in case: "+
				"rename one of them", "service", conflict.Service, "other", conflict.Owner)
		}
	}
}

// isAllowed reports whether client may send queries. Loopback clients always may.
func (s *Server) isAllowed(client netip.Addr) bool {
	if len(s.Allow) == 0 || client.IsLoopback() ||
		slices.ContainsFunc(s.Allow, func(p netip.Prefix) bool { return p.Contains(client) }) {
		return true
	}
	s.Refused(RefusedNetwork)
	return false
}

// answerUDP writes the response for a UDP client into b. A network that exceeds its rate limit may be the victim of an
// amplification attack with spoofed source addresses. It gets truncated responses that are no longer than the queries,
// which make a real resolver retry over TCP.
func (s *Server) answerUDP(b, msg []byte, client netip.Addr, now time.Time) []byte {
	client = client.Unmap()
	if !s.isAllowed(client) {
		return nil
	}
	ok, _ := s.udpLimits.Allow(rateLimitKey(client), now)
	if !ok {
		s.Refused(RefusedRate)
		return truncatedAnswer(b, msg)
	}
	b = s.answer(b, msg, client, false)
	// A client that never retries over TCP gets the partial answer as if it were complete.
	if b != nil && b[2]&truncatedBit != 0 && !s.tcpRetries.recordTruncation(client, now) {
		b[2] &^= truncatedBit
	}
	return b
}

// answer responds to one query from the current zone, and recovers from panics.
func (s *Server) answer(b, msg []byte, client netip.Addr, tcp bool) (answer []byte) {
	defer s.Panics.Catch(panics.DNS, func(any) { answer = nil })
	return s.zone.Load().answer(b, msg, requester{tcp: tcp, ringPosition: hashAddr(client), rotation: int(rand.Int32())})
}

// rateLimitKey returns the network that shares a rate limit: a /24 for IPv4 and a /56 for IPv6.
func rateLimitKey(client netip.Addr) netip.Addr {
	bits := 24
	if client.Is6() {
		bits = 56
	}
	p, _ := client.Prefix(bits) // The address is valid, so this cannot fail.
	return p.Addr()
}
