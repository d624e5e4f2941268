package fleet

import (
	"bytes"
	"cmp"
	"net/netip"
	"slices"
	"sort"
	"time"

	"github.com/google/uuid"
)

// Role is what a member does in the pool.
type Role string

// The roles a member can have.
const (
	RoleUpstream Role = "upstream" // serves requests for one service
	RoleEDS      Role = "eds"      // watches the pool and serves EDS to Envoys
	RoleAgent    Role = "agent"    // speaks for what runs on its machine
)

// Liveness is the state of a member in gossip. It is not health: a live member can be
// unhealthy, and a dead one was often healthy until it died.
type Liveness string

// The states of liveness.
const (
	Alive Liveness = "alive"
	Left  Liveness = "left" // it announced draining before it left
	Dead  Liveness = "dead" // it disappeared without announcing draining
)

// Health is the health that an endpoint announces for itself.
type Health string

// The states of health.
const (
	Healthy   Health = "healthy"
	Unhealthy Health = "unhealthy"
	Hanging   Health = "hanging" // its checks get no answer in time, which the only endpoint of a service survives
	Draining  Health = "draining"
)

// Locality is where an endpoint runs, in Envoy's terms.
type Locality struct {
	Region string `json:"Region"`
	Zone   string `json:"Zone"`
}

// Compare orders localities by region, then zone.
func (l Locality) Compare(o Locality) int {
	return cmp.Or(cmp.Compare(l.Region, o.Region), cmp.Compare(l.Zone, o.Zone))
}

// Endpoint is one backend of a service.
type Endpoint struct {
	Addr     netip.AddrPort    `json:"Addr"`
	Weight   uint32            `json:"Weight"` // load balancing weight, 1 to 65535
	Locality Locality          `json:"Locality"`
	Canary   bool              `json:"Canary"`
	Tags     map[string]string `json:"Tags"` // further tags; nil when there are none; never written after creation
	Health   Health            `json:"Health"`
}

// Member is a process in the gossip pool, as seen by this one. It is immutable, and lists
// of members share it: a reader may keep one. A member that does not change is the same
// pointer from one list to the next.
type Member struct {
	ID      uuid.UUID `json:"ID"` // new at each start of the process; its name in the pool
	Role    Role      `json:"Role"`
	Started time.Time `json:"Started"` // by the member's own clock, to the millisecond
	Version uint64    `json:"Version"` // its metadata format version

	// Revision counts the member's announcements: a later one replaces an earlier one, in
	// whatever order they arrive.
	Revision uint64 `json:"Revision"`

	// Signature is the signature that Sign makes, in base64; "" if there is none. It proves
	// nothing before Verify has checked it.
	Signature string `json:"Signature"`

	// Unknown is the text of the fields that this version of rollcall does not know. It is
	// kept since the signature covers them.
	Unknown string `json:"Unknown"`

	// Set for RoleUpstream only, except Endpoint.Health, which is Draining for any member
	// that is about to leave.
	Service  string   `json:"Service"`
	Endpoint Endpoint `json:"Endpoint"`
	Probe    Probe    `json:"Probe"`
	Routes   []Route  `json:"Routes,omitempty"`   // beside the service's own name; never written after creation
	Protocol string   `json:"Protocol,omitempty"` // that the endpoint speaks: "" for HTTP/1.1, or ProtocolH2

	// Set by the observer, never by the member itself.
	Gossip     netip.AddrPort `json:"Gossip"` // the address it gossips at
	Liveness   Liveness       `json:"Liveness"`
	Since      time.Time      `json:"Since"`      // when the observer last saw Liveness or the metadata change
	Quarantine string         `json:"Quarantine"` // why the member is not served; "": it is not quarantined

	// Registered is set for an endpoint that was registered over HTTP: it is no process of the pool, and
	// Gossip is not valid.
	Registered Registered `json:"Registered,omitzero"`
}

// Registered says who registered an endpoint over HTTP.
type Registered struct {
	By    string `json:"By"`    // the name of its token or certificate, or the IP address that the request came from
	Named bool   `json:"Named"` // that may register the service since it is named for it, not since it may register any

	// Refused says that the endpoint's port has refused connections since: who answers there now is another program.
	Refused bool `json:"Refused"`

	// Watched says that the agent of its machine checks the program, and has registered it.
	Watched bool `json:"Watched"`

	// Vanished says that nothing of its machine was heard when its agent fell silent.
	Vanished bool `json:"Vanished"`
}

// ProbeKind is how EDS servers may check an endpoint.
type ProbeKind string

// The kinds of probe.
const (
	ProbeHTTP ProbeKind = "http" // GET Path on the serving port
	ProbeTCP  ProbeKind = "tcp"  // the serving port accepts a connection
	ProbeNone ProbeKind = "none" // no checks: only the announced health counts
)

// Probe configures the checks of an endpoint by EDS servers.
type Probe struct {
	Kind ProbeKind `json:"Kind"`
	Path string    `json:"Path"` // for ProbeHTTP; begins with a slash

	// OnBehalf is true when another process serves the endpoint than the one that gossips,
	// so that the state of the gossip port proves nothing about the endpoint.
	OnBehalf bool `json:"OnBehalf"`

	// Port is the one that is asked; 0: the endpoint's. It is not announced: only endpoints that are registered over
	// HTTP have another one.
	Port uint16 `json:"Port,omitzero"`

	// Interval and Timeout of a check; 0: the EDS server's own. Whole milliseconds, at most
	// MaxCheck. Interval is at least MinInterval.
	Interval time.Duration `json:"Interval"`
	Timeout  time.Duration `json:"Timeout"`
}

// CompareIDs orders members by id. It compares pointers first: fetching thousands of members
// from memory would dominate the cost of comparing lists.
func CompareIDs(a, b *Member) int {
	if a == b {
		return 0
	}
	return bytes.Compare(a.ID[:], b.ID[:])
}

// SortMembers orders members by id, so that equal pools give equal lists.
func SortMembers(ms []*Member) { slices.SortFunc(ms, CompareIDs) }

// FindMember returns the position of id in members, which are sorted by id, or where it would
// be inserted, and whether it exists.
func FindMember(members []*Member, id uuid.UUID) (int, bool) {
	i := sort.Search(len(members), func(i int) bool { return bytes.Compare(members[i].ID[:], id[:]) >= 0 })
	return i, i < len(members) && members[i].ID == id
}
