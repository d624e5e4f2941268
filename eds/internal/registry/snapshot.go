package registry

import (
	"iter"
	"maps"
	"math"
	"net/netip"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// Source says who put an endpoint on the list.
type Source string

// The sources of an endpoint.
const (
	Gossip Source = "gossip"
	Manual Source = "manual"
)

// Snapshot is everything this EDS server holds true at one moment. It is
// immutable: any goroutine may read it for as long as it likes.
type Snapshot struct {
	// Settled is false while gossip may still know less than the truth; until then
	// nothing in Services may be handed to an Envoy.
	Settled bool

	// Paused is true after this process was paused, until it has heard what it missed.
	Paused bool

	// Revision is the override store's revision that went in.
	Revision uint64

	// Isolated is true while an endpoint has fallen silent and none is heard:
	// everything stays as it was, without limit.
	Isolated bool

	Services []Service       // sorted by name
	Members  []*fleet.Member // sorted by id, including quarantined and departed ones

	// Routes says which service answers which host and path. It is the same from one Snapshot to
	// the next while nothing about it changes.
	Routes *route.Table
}

// Ready reports whether clients may be given what is in s.
func (s *Snapshot) Ready() bool { return s.Settled && !s.Paused }

// Service is one EDS resource: what is served under a name, and what is not and why.
type Service struct {
	Name      string
	Mode      override.Mode
	List      *override.Override // the manual list, without its endpoints; nil with override.Auto
	Protocol  string             // that its endpoints speak: "" for HTTP/1.1, or fleet.ProtocolH2
	Settings  *override.Override // an operator's, for it as a whole; may be nil
	Split     *Split             // an operator's; may be nil
	Endpoints []*Endpoint        // sorted by address, the one that has the address first
	Guard     *Guard             // nil unless it holds
	Doubts    []Doubt            // what clients say against endpoints, by address

	// ServiceSettings are what Settings has. Its Protocol is the operator's; that of s is the one that counts.
	override.ServiceSettings

	// Last is the endpoint that left service last, and Out since when it is not served.
	// They are set while none is served. Last may be one that Endpoints do not have, since
	// it has left.
	Last *Endpoint
	Out  time.Time

	// Departed are the endpoints that are not shown, since they left, died, or were lost by
	// gossip: one for each address that no other endpoint has. Sorted by address.
	Departed []*Endpoint
}

// configure applies what an operator set for s as a whole; o may be nil.
func (s *Service) configure(o *override.Override) {
	if o == nil {
		return
	}
	s.Settings, s.ServiceSettings = o, o.ServiceSettings
	switch o.Protocol {
	case override.HTTP1:
		s.Protocol = ""
	case override.HTTP2:
		s.Protocol = fleet.ProtocolH2
	}
}

// Endpoint is one endpoint of a service as the registry sees it. One that stays as it
// was is the same from one Snapshot to the next.
type Endpoint struct {
	fleet.Endpoint
	ID      uuid.UUID // of the member; uuid.Nil for a manual endpoint
	Source  Source
	Probe   bool      // a manual endpoint that the operator wants probed
	State   string    // StateHealthy and its like
	Served  bool      // in the assignment
	Held    bool      // served only because guard or isolation say so
	Warmth  uint8     // tenths of its weight that it has while it warms up; 0 for all of it
	Until   time.Time // with StateDamped, and StateLying while it is out: when it is served again
	Since   time.Time // of State, by this server's clock
	Started time.Time // of the member's process; zero for a manual endpoint

	// Override is what an operator set for this endpoint; may be nil. Weight and
	// tags are what it says, and State is the endpoint's own. With a Split of the service, Weight
	// is what gives its group its share.
	Override *override.Override

	basis basis // of State
}

// Alike reports whether clients receive the same of h as of o.
func (h *Endpoint) Alike(o *Endpoint) bool {
	return h == o || h.Addr == o.Addr && h.ID == o.ID && h.Weight == o.Weight &&
		h.Canary == o.Canary && h.Locality == o.Locality && maps.Equal(h.Tags, o.Tags)
}

// IDText returns the id of h as answers of the API have it: "" for a manual endpoint.
func (h *Endpoint) IDText() string {
	if h.ID == uuid.Nil {
		return ""
	}
	return h.ID.String()
}

// Find returns the service called name.
func (s *Snapshot) Find(name string) (Service, bool) {
	i, ok := slices.BinarySearchFunc(s.Services, name, func(s Service, name string) int { return strings.Compare(s.Name, name) })
	if !ok {
		return Service{}, false
	}
	return s.Services[i], true
}

// Member returns the member of this id.
func (s *Snapshot) Member(id uuid.UUID) (*fleet.Member, bool) {
	i, known := fleet.FindMember(s.Members, id)
	if !known {
		return nil, false
	}
	return s.Members[i], true
}

// Serves reports whether the endpoint of a member is in service.
func (s *Snapshot) Serves(m *fleet.Member) bool { return s.Serving(m) != nil }

// Serving returns the endpoint of a member; nil unless it is in service.
func (s *Snapshot) Serving(m *fleet.Member) *Endpoint {
	svc, _ := s.Find(m.Service)
	for _, h := range svc.At(m.Endpoint.Addr) {
		if h.Served && h.ID == m.ID {
			return h
		}
	}
	return nil
}

// InService returns the members with an endpoint in service.
func (s *Snapshot) InService() map[uuid.UUID]bool {
	ids := make(map[uuid.UUID]bool)
	for _, svc := range s.Services {
		for _, h := range svc.Endpoints {
			if h.ID != uuid.Nil && h.Served {
				ids[h.ID] = true
			}
		}
	}
	return ids
}

// endpoint returns what s says of the endpoint that key names, or nothing, and whether
// it was in service but for an operator who kept it out.
func (s *Snapshot) endpoint(service string, key probe.Key) (h Endpoint, inService bool) {
	svc, _ := s.Find(service)
	superseded := false
	for _, h := range svc.At(key.Addr) {
		if h.ID == key.ID {
			return *h, h.Served || ((h.State == StateHealthy || h.State == StateUnprobed) && !superseded)
		}
		superseded = superseded || h.Source == Gossip
	}
	return Endpoint{}, false
}

// Same reports whether s and o are the same, taken over from one Snapshot to
// the next since nothing asked for another. Two that are not the same may still
// say the same.
func (s Service) Same(o Service) bool {
	return len(s.Endpoints) > 0 && slicediff.Same(s.Endpoints, o.Endpoints) && s.Mode == o.Mode && s.Guard == o.Guard
}

// Changes calls f with each service that may not be the same in two Snapshots, by name: as it was, and as it is. One of the two is nil
// where there is none.
func Changes(was, now []Service, f func(was, now *Service)) {
	byName := func(a, b *Service) int { return strings.Compare(a.Name, b.Name) }
	slicediff.Sorted(was, now, byName, func(a, b *Service) {
		if a == nil || b == nil || !a.Same(*b) {
			f(a, b)
		}
	})
}

// Retired reports whether all endpoints of s have left as they should. Others are still shown.
func (s Service) Retired() bool {
	return len(s.Endpoints) == 0 && s.Last != nil && s.Last.State == StateLeft
}

// Served returns the endpoints of s that are in its assignment, in order, one for each
// address. They are those of s: do not modify them.
func (s Service) Served() []*Endpoint {
	return slices.AppendSeq(make([]*Endpoint, 0, len(s.Endpoints)), s.EachServed())
}

// EachServed walks over what Served returns.
func (s Service) EachServed() iter.Seq[*Endpoint] {
	return func(yield func(*Endpoint) bool) {
		var last *Endpoint
		for _, h := range s.Endpoints {
			if !h.Served || last != nil && last.Addr == h.Addr {
				continue
			}
			if last = h; !yield(h) {
				return
			}
		}
	}
}

// Each walks over all endpoints that are known of s: those that are shown, then Departed.
func (s Service) Each() iter.Seq[*Endpoint] {
	return func(yield func(*Endpoint) bool) {
		for _, list := range [][]*Endpoint{s.Endpoints, s.Departed} {
			for _, h := range list {
				if !yield(h) {
					return
				}
			}
		}
	}
}

// Again returns what an earlier Snapshot had as was; nil if s does not know it any more.
func (s Service) Again(was *Endpoint) *Endpoint {
	for _, list := range [][]*Endpoint{s.At(was.Addr), (Service{Endpoints: s.Departed}).At(was.Addr)} {
		for _, h := range list {
			if h.ID == was.ID && h.Source == was.Source {
				return h
			}
		}
	}
	return nil
}

// Localities returns where the endpoints in service are, sorted.
func (s Service) Localities() []zoneaware.Group {
	var groups []zoneaware.Group
	for h := range s.EachServed() {
		i, known := slices.BinarySearchFunc(groups, h.Locality, func(g zoneaware.Group, l fleet.Locality) int { return g.Locality.Compare(l) })
		if !known {
			groups = slices.Insert(groups, i, zoneaware.Group{Locality: h.Locality})
		}
		groups[i].Endpoints++
		groups[i].Weight += uint64(h.Weight)
	}
	return groups
}

// Known counts the endpoints of which this server knows what became of them: they are
// served, or it knows why they are not. Silence is no reason, and an operator's pin
// decides about all that there may be.
func (s Service) Known() int {
	if s.Mode == override.Pin {
		return math.MaxInt32
	}
	n := 0
	for _, h := range s.Departed {
		if h.State != StateSilent && h.basis != replaced {
			n++
		}
	}
	var last netip.AddrPort // counted
	for _, h := range s.Endpoints {
		if h.Addr != last && (h.Served || h.Override != nil || h.State != StateSilent) {
			n, last = n+1, h.Addr
		}
	}
	return n
}

// At returns the endpoints that contend for an address, the one that has it first. They are
// those of s: do not modify them.
func (s Service) At(addr netip.AddrPort) []*Endpoint {
	i := sort.Search(len(s.Endpoints), func(i int) bool { return s.Endpoints[i].Addr.Compare(addr) >= 0 })
	end := i
	for end < len(s.Endpoints) && s.Endpoints[end].Addr == addr {
		end++
	}
	return s.Endpoints[i:end:end]
}
