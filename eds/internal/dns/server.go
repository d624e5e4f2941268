// Package dns is an authoritative DNS server that returns the endpoints of each service that are in service, as A, AAAA
// and SRV records. The EDS server passes it the registry's Snapshots. Its only other state is which service owns which
// name. The sockets and the wire format are handled by github.com/miekg/dns.
//
// Addresses are rotated in each response. SRV weights are scaled so that the largest is about 65535. If two services
// differ only in case, the older one keeps the name while it has endpoints. Names outside the domain get REFUSED, and
// queries from networks that are not allowed are dropped.
package dns

import (
	"context"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/internal/limit/logthrottle"
	"github.com/rollcall-fleet/rollcall/internal/limit/ratelimit"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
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

	Started time.Time // When the EDS server started. See negativeAnswerDelay.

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

// negativeAnswerDelay is how long after its start the server answers SERVFAIL for a name without endpoints. A server
// that has no seeds and an empty data directory is settled at once, because it cannot tell whether it is the first of a
// new fleet or a replacement. Running members find a replacement within 3 s. A negative answer before then would make
// proxies drop healthy endpoints, while SERVFAIL makes a resolver try another server.
const negativeAnswerDelay = 5 * time.Second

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

// answer responds to one query from the current zone.
func (s *Server) answer(query *dns.Msg, client netip.Addr, tcp bool) *dns.Msg {
	return s.zone.Load().answer(query, requester{
		tcp:          tcp,
		ringPosition: hashAddr(client),
		rotation:     int(rand.Int32()),
		early:        time.Since(s.Started) < negativeAnswerDelay,
	})
}

// runUntilDone runs one of the library's servers until ctx is done. Closing the socket stops the server, which then
// waits for the queries in progress. The library's Shutdown method is not used, because it fails before the server has
// started.
func (s *Server) runUntilDone(ctx context.Context, socket io.Closer, server *dns.Server) {
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	if err := server.ActivateAndServe(); ctx.Err() == nil {
		s.Logger.Error("the DNS server has stopped; restart this EDS server", "err", err)
	}
}

// backOffAfterError logs a socket error and waits for a second, so that a persistent error does not cause a busy loop.
func (s *Server) backOffAfterError(ctx context.Context, err error) {
	s.throttledLog.Warn("receiving DNS queries failed; trying again in a second", "err", err)
	_ = backoff.Sleep(ctx, time.Second) // If ctx is done, the caller finds its socket closed.
}

// addrOf returns the IP address of a UDP or TCP peer. IPv4 addresses are never mapped to IPv6.
func addrOf(peer net.Addr) netip.Addr {
	if p, ok := peer.(interface{ AddrPort() netip.AddrPort }); ok {
		return p.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
