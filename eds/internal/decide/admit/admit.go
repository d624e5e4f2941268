// Package admit decides which members of the pool may have an endpoint at all: those that serve
// where they were proven to be, whose service is theirs, and for which there is room. It stands
// before the registry, which sees the others as quarantined members. The decision reads no clock
// and does no I/O; Admission has members challenged and follows the files.
//
// The proof is of an IP address, not of a port, and all loopback addresses count as one machine: a member on another machine
// that says it gossips at loopback has no endpoint. Where a service has a key, an Ed25519 signature covers all of the metadata,
// the fleet's name and the member's id, so that no other member can change it or show it as its own. A member that is refused
// receives the reason; the log has a warning at most 20 times a minute.
package admit

import (
	"crypto/ed25519"
	"net/netip"
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/decide/challenger"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig/reserved"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// The defaults of Options.
const (
	DefaultMaxServices  = 5_000
	DefaultMaxEndpoints = 10_000
)

// Cause is why a member is refused: a label value of a metric.
type Cause string

// The causes.
const (
	Address   Cause = "address"   // its endpoint is not where it gossips
	Unproven  Cause = "unproven"  // it did not answer where it says that it gossips
	Signature Cause = "signature" // its service belongs to others
	Services  Cause = "services"  // there is no room for another service
	Endpoints Cause = "endpoints" // there is no room for another endpoint of its service
	Protocol  Cause = "protocol"  // its service speaks another one
	Reserved  Cause = "reserved"  // Envoys have a cluster of their own with the name of its service
)

// Causes are all of them.
var Causes = []Cause{Address, Unproven, Signature, Services, Endpoints, Protocol, Reserved}

// Owners knows to whom services belong.
type Owners interface {
	// Owned returns the keys of a service, and whether it must be signed with one.
	Owned(service string) ([]ed25519.PublicKey, bool)
}

// Options says whom to admit.
type Options struct {
	Fleet        string         // as members sign it
	Allow        []netip.Prefix // where endpoints may be whose member gossips elsewhere
	Reserved     reserved.Names // that no service may have
	Sealed       bool           // EDS servers sign what they send each other
	Local        bool           // this server gossips at a loopback address, and so may others
	Owners       func() Owners  // as they are now: another one when something changed; called once for each Admit
	Proofs       Proofs
	MaxServices  int // 0 stands for the default
	MaxEndpoints int // of one service; 0 stands for the default
}

// Proofs knows which members have shown that they are where they gossip.
type Proofs interface {
	State(*fleet.Member) challenger.State
	// Revision changes before State answers differently.
	Revision() uint64
}

// Refusal is a member that was not refused before, or not for that cause.
type Refusal struct {
	Member *fleet.Member // with the reason as its Quarantine
	Cause  Cause
}

// gate decides which members may serve. One goroutine owns it. It looks at a member
// again when the member, the owners or the proofs have changed.
type gate struct {
	opts Options

	// Of the last Admit.
	members []*fleet.Member
	entries []*entry // of members
	byID    map[uuid.UUID]*entry
	owners  Owners
	proofs  uint64
	result  Result

	taken map[string]int // places, by service
	h2    int            // members that speak HTTP/2
}

// newGate returns a gate that has admitted no member.
func newGate(opts Options) *gate {
	if opts.MaxServices == 0 {
		opts.MaxServices = DefaultMaxServices
	}
	if opts.MaxEndpoints == 0 {
		opts.MaxEndpoints = DefaultMaxEndpoints
	}
	return &gate{opts: opts, byID: map[uuid.UUID]*entry{}, taken: map[string]int{}}
}

// Result is what Admit found. Callers must not modify it.
type Result struct {
	Members []*fleet.Member // all of them, the refused ones quarantined
	Prove   []*fleet.Member // those of whom Proofs count
	Moved   bool            // Prove is not what it was
	Pending int             // how many of those are alive and not proven yet
	Fresh   bool            // a member may serve that could not before
	News    []Refusal
	Refused map[Cause]int // how many are refused now

	h2 int // members that speak HTTP/2

	// Set by an Admission.
	Rights   *route.Rights   // of services to claim routes
	Proposed []*fleet.Member // Members before Agree
}

// Admit refuses who may have no endpoint: it writes why into the Quarantine of
// copies. It keeps members, which must not be modified from then on.
func (g *gate) Admit(members []*fleet.Member) Result {
	owners, proofs := g.opts.Owners(), g.opts.Proofs.Revision()
	afresh := g.result.Refused == nil || owners != g.owners || proofs != g.proofs
	if !afresh && slicediff.Same(g.members, members) {
		g.result.News, g.result.Moved, g.result.Fresh = nil, false, false
		return g.result
	}
	g.owners, g.proofs = owners, proofs
	entries, moved := make([]*entry, len(members)), false
	next := 0 // of the last members: the one after that which was found last
	for i, m := range members {
		e := g.entry(next, m)
		if e.m != nil {
			next = int(e.index) + 1
		}
		entries[i], e.index = e, int32(i)
		if afresh || e.m == nil || !m.Equal(e.m) {
			moved = g.judge(e, m) || moved
		}
		e.m, e.seen = m, true
	}
	for _, e := range g.entries {
		if !e.seen {
			g.leave(e)
			g.speaks(e, false)
			delete(g.byID, e.m.ID)
			moved = moved || e.proves
		}
	}
	g.members, g.entries = members, entries
	g.assign()
	g.conclude(moved)
	return g.result
}

// entry finds what is known of a member, which most often was the i-th before.
func (g *gate) entry(i int, m *fleet.Member) *entry {
	if i < len(g.entries) && fleet.CompareIDs(g.members[i], m) == 0 {
		return g.entries[i]
	}
	e := g.byID[m.ID]
	if e == nil {
		e = &entry{}
		g.byID[m.ID] = e
	}
	return e
}

// conclude brings together what was found. moved says that others are to be proven.
func (g *gate) conclude(moved bool) {
	r := Result{Members: g.members, Prove: g.result.Prove, Moved: moved, Refused: make(map[Cause]int), h2: g.h2}
	if moved {
		r.Prove = nil
	}
	for i, e := range g.entries {
		e.seen = false
		if moved && e.proves {
			r.Prove = append(r.Prove, e.m)
		}
		if e.cause == Unproven && e.m.Liveness == fleet.Alive {
			r.Pending++
		}
		r.Fresh = r.Fresh || e.place != "" && !e.placed
		e.placed = e.place != ""
		if e.cause != "" {
			if len(r.Refused) == 0 {
				r.Members = slices.Clone(g.members)
			}
			r.Refused[e.cause]++
			refused := *e.m
			refused.Quarantine = e.reason
			r.Members[i] = &refused
			if e.told != e.cause && !e.unasked {
				r.News = append(r.News, Refusal{&refused, e.cause})
			}
		}
		if !e.unasked {
			e.told = e.cause
		}
	}
	g.result = r
}
