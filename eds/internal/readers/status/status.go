// Package status works out what an operator should look at first. It turns a Snapshot, the overrides, the xDS clients
// and the state of the other EDS servers into problems, notes and counts, and groups the problems by root cause. A
// problem needs attention now, while a note is only informational.
//
// The HTTP API calls this package for `rollcall status` and the console, and the notifier calls it for alerts. It has
// no clock and does no I/O.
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

// Input is everything that Evaluate needs to know about this server and the fleet.
type Input struct {
	Now       time.Time
	Server    client.Server // The local EDS server.
	Gossips   string        // The local server's gossip address.
	Version   string        // The version of rollcall.
	Started   time.Time     // When the local server started.
	Snapshot  *registry.Snapshot
	Overrides []override.Override // The active overrides.
	Envoys    []ledger.Envoy
	Servers   []Server
	Near      zoneaware.Scope // The default scope of zone-aware routing.
	// Whether the last write to the data directory failed.
	Unwritten bool
	Files     []reload.Problem // Changed files that could not be reloaded.
	DNS       dns.Gaps         // Services and records that DNS omits.
	// The certificates that this server's ports present.
	Shown []Certificate
	CA    Succession // The pending rotation of the fleet's built-in CA.
	// Whether members still use a gossip key that a revoked machine has.
	Revoking bool
	// Problems with the certificates that Envoys present to callers.
	Edges []certreports.Problem
	// Why the last notification could not be sent. Empty if it was sent.
	Unsent string
	// FailingClients counts the clients whose requests to an endpoint all fail. It may be nil.
	Failing func(service string, endpoint netip.AddrPort) int
	Traffic map[string]loadstats.Traffic // The clients' load reports, by service.
	// The share of failed requests that makes a service a problem. Zero disables the check.
	MaxFailed float64
	Losses    Losses          // The latest result of LossTracker.Observe.
	Ramps     []override.Ramp // The active ramps.
	// Endpoints that tried to register but fail their health check.
	Unready []UnreadyProgram
	// ListAll lists every problem instead of summarizing long lists.
	Every bool
}

// Server is the last known state of another EDS server.
type Server struct {
	ID      uuid.UUID
	Address string        // Its gossip address.
	API     string        // The address of its HTTP API. Empty if other machines cannot reach it.
	Reached bool          // Whether it responds.
	Agrees  bool          // Whether it serves the same endpoints as this server.
	Earlier bool          // Whether it runs a release that predates HTTP registration.
	Offset  time.Duration // How far its clock is ahead of this server's.
}

// Certificate describes a TLS certificate that one of this server's ports presents.
type Certificate struct {
	Flag, File  string // The flag that configures the certificate, and the file that it points to.
	From, Until time.Time
}

// CARotation says when the fleet's CA expires and when its successor starts signing. It is zero if there is no
// successor yet.
type Succession struct{ Ends, Next time.Time }

// Kind is the value of client.Finding.Kind. The strings are part of the API.
type Kind string

// Kinds of problems.
const (
	Unsettled Kind = "unsettled"  // This server is still discovering the fleet.
	Isolated  Kind = "isolated"   // This server cannot reach any endpoint.
	Disk      Kind = "disk"       // This server cannot write to its disk.
	File      Kind = "file"       // This server cannot reload a changed file.
	Expired   Kind = "expired"    // A certificate of this server has expired.
	Empty     Kind = "empty"      // Clients subscribe to a service with no endpoint in service.
	Guarded   Kind = "guard"      // The guard keeps unresponsive endpoints in service.
	Lying     Kind = "lying"      // An endpoint passes its health check but fails every request.
	Partition Kind = "partition"  // An endpoint fails requests from one zone only.
	Split     Kind = "split"      // A group does not get its configured share of traffic.
	Refused   Kind = "refused"    // Members' registrations were rejected.
	Conflict  Kind = "conflict"   // A service was not granted a route that it claims.
	Behind    Kind = "behind"     // A client has not acknowledged an update.
	Refusing  Kind = "refusing"   // A client rejected an update.
	Denied    Kind = "denied"     // A client subscribes to services that it may not read.
	HTTPS     Kind = "https"      // An Envoy's certificate for callers is missing or expiring.
	Silent    Kind = "silent"     // Another EDS server does not respond.
	Disagrees Kind = "disagrees"  // Another EDS server serves different endpoints.
	Clock     Kind = "clock"      // The clocks of two EDS servers differ.
	Expiring  Kind = "expiring"   // A certificate of this server expires soon.
	Unsent    Kind = "unsent"     // Notifications cannot be delivered.
	NameTaken Kind = "name_taken" // A service's DNS name collides with another service's.

	Zone      Kind = "zone"    // All endpoints in a zone are down.
	Machine   Kind = "machine" // All endpoints on a machine are down.
	Version   Kind = "version" // All endpoints of one version of a service are down.
	Pinned    Kind = "pin"     // A service is pinned to endpoints that are down.
	Drained   Kind = "drain"   // An operator's drain leaves several services without endpoints.
	TakenBack Kind = "ramp"    // A ramp was rolled back or paused automatically.
	Part      Kind = "part"    // A service lost at least a third of its endpoints at once.
	Failing   Kind = "failing" // A service has a high error rate.
)

// Kinds of notes, which are informational.
const (
	Lost       Kind = "lost"        // An endpoint went down, but its service has others.
	Unused     Kind = "unused"      // A service has no endpoint in service, but no client depends on it.
	LeavesZone Kind = "leaves_zone" // A zone has too few endpoints for its own clients.
	NoZone     Kind = "no_zone"     // Clients run in a zone that has no endpoints.
	NoName     Kind = "no_name"     // A service's name is not valid in DNS.
	DNSCut     Kind = "dns_cut"     // A service's endpoints do not fit in one DNS message.
	Late       Kind = "late"        // A registration is no longer being renewed.
	Unready    Kind = "unready"     // An endpoint tries to register but fails its health check.
	EndsSoon   Kind = "ends_soon"   // An override expires soon.
	WithoutEnd Kind = "without_end" // An override has no expiry.
	CAEnds     Kind = "ca_ends"     // The fleet's built-in CA expires within a year.
	Revoking   Kind = "revoking"    // A revoked machine still has the gossip key.
	Unasked    Kind = "unasked"     // A service is served, but clients subscribe only to others.
)

// statusBuilder accumulates a client.Status. Each of its check methods looks for one family of problems or notes.
type finder struct {
	client.Status
	causes causes
}
