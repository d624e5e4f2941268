// Package status says what an operator should look at first: from a Snapshot, the overrides, the
// xds clients and the other EDS servers to problems, notes and counts. It is pure: no clock, no
// I/O.
package status

import (
	"net/netip"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/certreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/dns"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// Input is what a Status is made of.
type Input struct {
	Now       time.Time
	Server    client.Server // this one
	Gossips   string        // where it does
	Version   string        // of the program
	Started   time.Time     // when this server did
	Snapshot  *registry.Snapshot
	Overrides []override.Override // in force
	Envoys    []ledger.Envoy
	Servers   []Server
	Near      zoneaware.Scope                                   // which endpoints clients prefer
	Unwritten bool                                              // the last write to this server's disk failed
	Files     []reload.Problem                                  // that have changed and cannot be used
	DNS       dns.Gaps                                          // what it leaves out
	Shown     []Certificate                                     // by this server's ports
	CA        Succession                                        // of the fleet's own one
	Revoking  bool                                              // members still send with a gossip key that a revoked machine has
	Edges     []certreports.Problem                             // of the certificates that Envoys show
	Unsent    string                                            // why the last notification could not be sent; "": it was
	Failing   func(service string, endpoint netip.AddrPort) int // how many clients fail with all requests to it; nil: unknown
	Traffic   map[string]loadstats.Traffic                      // what clients report, by service
	MaxFailed float64                                           // the share of a service's requests that may fail; 0: any
	Losses    Losses                                            // as a Memory has them
	Ramps     []override.Ramp                                   // in force
	Unready   []UnreadyProgram                                  // that have asked this server to register them
	Every     bool                                              // name each problem, however many there are of a kind
}

// Server is another EDS server of the pool, as it answered last.
type Server struct {
	ID      uuid.UUID
	Address string        // where it gossips
	API     string        // where programs reach its API; "" where they cannot
	Reached bool          // it answered
	Agrees  bool          // it makes the same assignments
	Earlier bool          // of a release that knows no programs that register by a request
	Offset  time.Duration // of its clock to this server's
}

// Certificate is what clients of a port see.
type Certificate struct {
	Flag, File  string // the flag names the file
	From, Until time.Time
}

// Succession says when the fleet's CA ends, and from when on its successor signs. It is zero while there is none.
type Succession struct{ Ends, Next time.Time }

// Kind is that of a client.Finding.
type Kind string

// The kinds of problems.
const (
	Unsettled Kind = "unsettled"  // this server does not know the whole fleet yet
	Isolated  Kind = "isolated"   // no endpoint answers this server
	Disk      Kind = "disk"       // this server cannot write
	File      Kind = "file"       // this server does not follow a file that has changed
	Expired   Kind = "expired"    // no client can connect: a certificate of this server has ended
	Empty     Kind = "empty"      // clients ask for a service without an endpoint in service
	Guarded   Kind = "guard"      // endpoints are kept in service though they do not answer
	Lying     Kind = "lying"      // an endpoint passes its health check, and fails every request
	Partition Kind = "partition"  // an endpoint fails the requests of one zone alone
	Split     Kind = "split"      // a group does not get its share of a service's requests
	Refused   Kind = "refused"    // members may have no endpoint
	Conflict  Kind = "conflict"   // a service does not get a route that it claims
	Behind    Kind = "behind"     // a client does not acknowledge
	Refusing  Kind = "refusing"   // a client refuses what it is sent
	Denied    Kind = "denied"     // a client asks for services that it may not have
	HTTPS     Kind = "https"      // an Envoy lacks a certificate for its callers, or has one that ends
	Silent    Kind = "silent"     // an EDS server does not answer this one
	Disagrees Kind = "disagrees"  // an EDS server makes other assignments
	Clock     Kind = "clock"      // the clocks of two EDS servers differ
	Expiring  Kind = "expiring"   // a certificate of this server ends soon
	Unsent    Kind = "unsent"     // no notification of problems arrives
	NameTaken Kind = "name_taken" // a service is not in DNS, where another one has its name

	Zone      Kind = "zone"    // all endpoints of a zone are down
	Machine   Kind = "machine" // all endpoints of a machine are down
	Version   Kind = "version" // all endpoints of a service that have one version are down
	Pinned    Kind = "pin"     // no endpoint of an operator's list answers
	Drained   Kind = "drain"   // an operator's drain leaves several services without endpoints
	TakenBack Kind = "ramp"    // a group of endpoints has lost its share of the requests, since something was wrong
	Part      Kind = "part"    // a service has lost a third of its endpoints or more at once
	Failing   Kind = "failing" // many requests to a service fail
)

// The kinds of notes, which are no problems.
const (
	Lost       Kind = "lost"        // an endpoint that went down, of a service that has others
	Unused     Kind = "unused"      // a service without an endpoint in service, for which no client asks, or none by name once all have left it
	LeavesZone Kind = "leaves_zone" // a zone has too few endpoints of a service for its clients
	NoZone     Kind = "no_zone"     // clients run in a zone of which no endpoint is known
	NoName     Kind = "no_name"     // a service cannot have a name in DNS
	DNSCut     Kind = "dns_cut"     // a service has more endpoints than a DNS message has room for
	Late       Kind = "late"        // a program does not renew its registration
	Unready    Kind = "unready"     // a program asks to be registered, and fails its health check
	EndsSoon   Kind = "ends_soon"   // an override
	WithoutEnd Kind = "without_end" // an override
	CAEnds     Kind = "ca_ends"     // the fleet's own CA ends within a year
	Revoking   Kind = "revoking"    // a revoked machine still has the gossip key
	Unasked    Kind = "unasked"     // a service in service for which no client asks, while they ask for others
)

// finder puts together what an operator should know, as the API answers it, but for who asks.
type finder struct {
	client.Status
	causes causes
}
