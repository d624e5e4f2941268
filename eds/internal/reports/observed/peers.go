package observed

import (
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// Server is the last known state of another EDS server.
type Server struct {
	ID       uuid.UUID
	Address  string        // Its gossip address.
	API      string        // The address of its HTTP API. Empty if other machines cannot reach it.
	Reached  bool          // Whether it responds.
	Agrees   bool          // Whether it serves the same endpoints as this server.
	IsLegacy bool          // Whether it runs a release that predates HTTP registration.
	Offset   time.Duration // How far its clock is ahead of this server's.
	// When it last responded. It is set only while the server is unreachable.
	LastContact time.Time
	// Whether it has started so recently that it may withhold updates from its Envoys.
	HasJustStarted bool

	IgnoresInternal bool // Whether it runs a release that sends the routes of internal services to every Envoy.
	IgnoresLogins   bool // Whether it runs a release whose plain listeners serve a protected service without a login.
	IgnoresRequired bool // Whether it runs a release that ignores forward-auth=required.
}

// IgnoringRequired returns the sorted addresses of the servers that ignore forward-auth=required. A service without a login is
// closed only if there is none, because an Envoy can move to any server.
func IgnoringRequired(servers []Server) (addrs []string) {
	for _, s := range servers {
		if s.IgnoresRequired {
			addrs = append(addrs, s.Address)
		}
	}
	slices.Sort(addrs)
	return addrs
}

// ServerFlags holds the flags of one EDS server that affect what its clients receive.
type ServerFlags struct {
	Address string // Its gossip address.
	Started time.Time
	Values  map[string]string // By flag, such as "--near". A release that does not know a flag omits it.
}

// A missing Envoy may be serving callers, or its machine may be gone for good. rollcall cannot tell which, so the
// finding fades in two steps.
const (
	MissingProblemPeriod = 10 * time.Minute // How long it is a problem and blocks waits.
	MissingNotePeriod    = time.Hour        // How long it is a note after that.
)

// IsCutOffProblem reports whether a vanished client is a problem. gRPC applications never are, because they often run
// on machines that sleep or disappear. Neither are REST clients, whose clean stop looks the same as a failure.
func IsCutOffProblem(v ledger.Vanished, now time.Time) bool {
	return v.Kind == ledger.KindEnvoy && now.Sub(v.Since) < MissingProblemPeriod
}
