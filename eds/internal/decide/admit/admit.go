// Package admit is the admission control for members of the gossip pool. A member may only have an endpoint if it has
// proven that it is at the endpoint's address, if it is entitled to the service's name, and if the limits on services
// and endpoints leave room. Package decide calls it before the registry, which sees rejected members as quarantined.
// The decision itself reads no clock and does no I/O. Admission adds the challenges and reloads the files.
//
// A proof covers an IP address, not a port, and all loopback addresses count as one machine. A member on another
// machine that claims to gossip on loopback gets no endpoint. If a service has a key, an Ed25519 signature covers all
// of the member's metadata, the fleet's name and the member's ID, so no other member can alter or reuse it. A rejected
// member is told the reason. At most 20 rejections per minute are logged as warnings.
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

// Defaults for Options.
const (
	DefaultMaxServices  = 5_000
	DefaultMaxEndpoints = 10_000
)

// Cause is the reason why a member is rejected. It is used as a metric label.
type Cause string

// The causes of a rejection.
const (
	Address   Cause = "address"   // The endpoint's IP address differs from the member's gossip address.
	Unproven  Cause = "unproven"  // The member has not answered a challenge at its gossip address.
	Signature Cause = "signature" // The member lacks a valid signature for its service.
	Services  Cause = "services"  // The limit on services is reached.
	Endpoints Cause = "endpoints" // The limit on the service's endpoints is reached.
	Protocol  Cause = "protocol"  // The member's protocol differs from its service's.
	Reserved  Cause = "reserved"  // The service's name collides with one of Envoy's own clusters.
)

// Causes lists every Cause.
var Causes = []Cause{Address, Unproven, Signature, Services, Endpoints, Protocol, Reserved}

// Owners knows which keys may sign for which service.
type Owners interface {
	// KeysFor returns the keys of a service, and whether its members must be signed with one of them.
	KeysFor(service string) ([]ed25519.PublicKey, bool)
}

// Options configures which members are admitted.
type Options struct {
	Fleet       string         // The fleet's name, which is part of what members sign.
	Allow       []netip.Prefix // Networks in which an endpoint may differ from its member's gossip address.
	Reserved    reserved.Names // Names that no service may use.
	ServersSign bool           // EDS servers sign the messages that they send each other.
	OnLoopback  bool           // This server gossips on a loopback address, so other members may too.
	// Returns the current owners, as a new value after each change. Called once per Admit.
	Owners       func() Owners
	Proofs       Proofs
	MaxServices  int // Zero means DefaultMaxServices.
	MaxEndpoints int // The limit per service. Zero means DefaultMaxEndpoints.
}

// Proofs knows which members have proven that they are at their gossip address.
type Proofs interface {
	State(*fleet.Member) challenger.State
	// Revision changes whenever State may return a different result.
	Revision() uint64
}

// Refusal describes a member that is newly rejected, or rejected for a new cause.
type Refusal struct {
	Member *fleet.Member // Its Quarantine field holds the reason.
	Cause  Cause
}

// gate decides which members may have an endpoint, in two steps. It first checks each member on its own: its service's
// name, its signature, and its proof, which is an answer to a challenge at its gossip address. A member that passes
// then needs a slot, which is one place within the limits on services and on endpoints per service.
//
// The gate caches its verdict on each member until the member, the service keys or the proofs change. It is not safe
// for concurrent use.
type gate struct {
	opts Options

	// The inputs and the result of the last Admit.
	members       []*fleet.Member
	entries       []*entry // One entry for each element of members.
	byID          map[uuid.UUID]*entry
	owners        Owners
	proofRevision uint64
	result        Result

	slotsUsed   map[string]int // Number of endpoint slots in use, by service.
	numNotHTTP1 int            // Number of members that use a protocol other than HTTP/1.1.
}

// newGate returns a gate with no members.
func newGate(opts Options) *gate {
	if opts.MaxServices == 0 {
		opts.MaxServices = DefaultMaxServices
	}
	if opts.MaxEndpoints == 0 {
		opts.MaxEndpoints = DefaultMaxEndpoints
	}
	return &gate{opts: opts, byID: map[uuid.UUID]*entry{}, slotsUsed: map[string]int{}}
}

// Result is the outcome of Admit. Callers must not modify it.
type Result struct {
	Members        []*fleet.Member // All members, with the rejected ones quarantined.
	ToProve        []*fleet.Member // The members that need an address proof.
	ToProveChanged bool            // ToProve differs from the previous result.
	Pending        int             // Number of live members that are still waiting for a proof.
	NewlyAdmitted  bool            // At least one member was newly admitted.
	NewRefusals    []Refusal
	Refused        map[Cause]int // Number of currently rejected members, by cause.

	numNotHTTP1 int // Number of members that use a protocol other than HTTP/1.1.

	// The remaining fields are set by Admission, not by the gate.
	Rights *route.Permissions // Which routes each service may claim.
	// Members as the gate returned them, before those with a different protocol than their service were rejected.
	Proposed []*fleet.Member
}

// Admit replaces each member that may not have an endpoint with a copy whose Quarantine field gives the reason. It
// retains members, so the caller must not modify them afterwards.
func (g *gate) Admit(members []*fleet.Member) Result {
	owners := g.opts.Owners()
	proofs := g.opts.Proofs.Revision()
	isFirstCall := g.result.Refused == nil
	recheckAll := isFirstCall || owners != g.owners || proofs != g.proofRevision
	if !recheckAll && slicediff.Same(g.members, members) {
		// The verdicts are the same, and nothing about them is new any more.
		g.result.NewRefusals = nil
		g.result.ToProveChanged = false
		g.result.NewlyAdmitted = false
		return g.result
	}
	g.owners = owners
	g.proofRevision = proofs
	entries := make([]*entry, len(members))
	proveChanged := false
	next := 0 // The position in the previous list at which the next member is expected.
	for i, m := range members {
		e := g.findEntry(next, m)
		if e.member != nil {
			next = int(e.index) + 1
		}
		entries[i] = e
		e.index = int32(i)
		if recheckAll || e.member == nil || !m.Equal(e.member) {
			if g.evaluate(e, m) {
				proveChanged = true
			}
		}
		e.member = m
		e.seen = true
	}
	for _, e := range g.entries {
		if !e.seen {
			g.releaseSlot(e)
			g.setNotHTTP1(e, false)
			delete(g.byID, e.member.ID)
			proveChanged = proveChanged || e.needsProof
		}
	}
	g.members = members
	g.entries = entries
	g.assignSlots()
	g.buildResult(proveChanged)
	return g.result
}

// findEntry returns the entry for m, creating it if necessary. It first tries position i of the previous list, which is
// usually right.
func (g *gate) findEntry(i int, m *fleet.Member) *entry {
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

// buildResult assembles g.result from the entries. proveChanged says that the set of members to challenge has changed.
func (g *gate) buildResult(proveChanged bool) {
	r := Result{
		Members:        g.members,
		ToProve:        g.result.ToProve,
		ToProveChanged: proveChanged,
		Refused:        make(map[Cause]int),
		numNotHTTP1:    g.numNotHTTP1,
	}
	if proveChanged {
		r.ToProve = nil
	}
	for i, e := range g.entries {
		e.seen = false
		if proveChanged && e.needsProof {
			r.ToProve = append(r.ToProve, e.member)
		}
		if e.cause == Unproven && e.member.Liveness == fleet.Alive {
			r.Pending++
		}
		hasSlot := e.slotService != ""
		if hasSlot && !e.hadSlot {
			r.NewlyAdmitted = true
		}
		e.hadSlot = hasSlot
		if e.cause != "" {
			if len(r.Refused) == 0 { // This is the first rejection, so r.Members is still the caller's slice.
				r.Members = slices.Clone(g.members)
			}
			r.Refused[e.cause]++
			refused := *e.member
			refused.Quarantine = e.reason
			r.Members[i] = &refused
			if e.reportedCause != e.cause && !e.unchallenged {
				r.NewRefusals = append(r.NewRefusals, Refusal{&refused, e.cause})
			}
		}
		// A member is not reported as rejected while its first challenge is still running.
		if !e.unchallenged {
			e.reportedCause = e.cause
		}
	}
	g.result = r
}
