package resources

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// An Envoy with active health checks continues to use an endpoint that is absent from its
// assignment until a check fails, unless the endpoint was unhealthy in the assignment
// before (or the cluster sets ignore_health_on_host_removal). So an endpoint leaves in two
// steps: a client first receives it as unhealthy, and an assignment without it as soon as
// it has acknowledged that, whatever other clients do. An endpoint has left once every
// stream has acknowledged that it leaves, or farewellMost later. A client that polls may do
// so less often: it takes the two steps with its own polls.
const (
	Farewell      = time.Second
	goneFor       = time.Minute          // for so long pollers receive an endpoint that has left as unhealthy
	staysMost     = 10 * time.Minute     // a member leaves long before, once its drain timeout has passed
	ackedTogether = 5 * time.Millisecond // acknowledgements within this time are handled together
)

// serving is the state of one service.
type serving struct {
	name     string
	known    bool                 // in the latest snapshot
	offered  registry.Service     // by the snapshot that said something new last
	wanted   []*registry.Endpoint // the good ones of these that are served, sorted by address
	settings assignment.Settings
	leaving  []departure // none of them wanted; oldest first
	gone     []departure // lately, none of them wanted
	bad      string      // why the others are not good
	current  *resource   // of all of these; nil before the first one

	moved   []netip.AddrPort // what clients know of these may have changed since the last push
	hurries bool             // one has left since then, or is the first one, or a setting has changed
}

// want makes endpoints the ones that are served. Those that were served before and are
// no longer wanted start to leave, and have left after farewell at the latest.
func (s *serving) want(endpoints []*registry.Endpoint, now time.Time, farewell time.Duration) {
	s.leaving = slices.DeleteFunc(s.leaving, func(d departure) bool { return has(endpoints, d.Addr) })
	s.gone = slices.DeleteFunc(s.gone, func(d departure) bool { return has(endpoints, d.Addr) || d.old(now) })
	s.hurries = s.hurries || len(s.wanted) == 0
	old := s.wanted
	for _, h := range endpoints {
		for len(old) > 0 && old[0] != h && old[0].Addr.Compare(h.Addr) < 0 {
			s.leave(old[0], now, farewell)
			old = old[1:]
		}
		if len(old) > 0 && (old[0] == h || old[0].Addr == h.Addr) {
			if !old[0].SameForClients(h) {
				s.moved = append(s.moved, h.Addr)
			}
			old = old[1:]
			continue
		}
		s.moved = append(s.moved, h.Addr)
	}
	for _, h := range old {
		s.leave(h, now, farewell)
	}
	s.wanted = endpoints
}

// stay notes which of the endpoints that leave are to stay for a while, and lets go of those whose
// member has left since.
func (s *serving) stay(busy func(uuid.UUID) bool, now time.Time, farewell time.Duration) {
	for i := range s.leaving {
		d := &s.leaving[i]
		switch stays := busy(d.ID); {
		case stays && d.seq == 0:
			d.stays, d.until = true, now.Add(staysMost)
		case !stays && d.stays:
			d.stays, d.until = false, now.Add(farewell)
		}
	}
}

func (s *serving) leave(h *registry.Endpoint, now time.Time, farewell time.Duration) {
	s.moved, s.hurries = append(s.moved, h.Addr), true
	if farewell > 0 {
		s.leaving = append(s.leaving, departure{Endpoint: *h, dead: s.dead(h), until: now.Add(farewell)})
	}
}

// dead reports whether h is no longer served because it does not answer, or is unhealthy.
func (s *serving) dead(h *registry.Endpoint) bool {
	for _, now := range s.offered.At(h.Addr) {
		if now.ID == h.ID {
			return !now.Served && now.IsDown()
		}
	}
	return false
}

func has(endpoints []*registry.Endpoint, addr netip.AddrPort) bool {
	return find(endpoints, addr) != nil
}

// find returns the host at addr, or nil. The endpoints are sorted by address.
func find(endpoints []*registry.Endpoint, addr netip.AddrPort) *registry.Endpoint {
	i, ok := slices.BinarySearchFunc(endpoints, addr, func(h *registry.Endpoint, a netip.AddrPort) int { return h.Addr.Compare(a) })
	if !ok {
		return nil
	}
	return endpoints[i]
}

// announced notes the push that says who leaves.
func (s *serving) announced(seq uint64) {
	for i := range s.leaving {
		if s.leaving[i].seq == 0 {
			s.leaving[i].seq = seq
		}
	}
}

// release removes the endpoints whose time is over or whose departure all streams have
// acknowledged; known reports whether they have. It reports whether it removed any.
func (s *serving) release(now time.Time, known func(addr netip.AddrPort, seq uint64) bool) bool {
	before := len(s.leaving)
	s.leaving = slices.DeleteFunc(s.leaving, func(d departure) bool {
		goes := !d.stays && known(d.Addr, d.seq) || !now.Before(d.until)
		if goes {
			s.gone = append(s.gone, d)
			s.moved, s.hurries = append(s.moved, d.Addr), true
		}
		return goes
	})
	return len(s.leaving) < before
}

// changes returns what clients have to learn of single endpoints since it was last called.
func (s *serving) changes() []ledger.Change {
	leaving := make(map[netip.AddrPort]uuid.UUID, len(s.leaving))
	for _, d := range s.leaving {
		leaving[d.Addr] = d.ID
	}
	list := make([]ledger.Change, 0, len(s.moved))
	for _, addr := range s.moved {
		now := ledger.Change{Addr: addr, Out: true}
		if h := find(s.wanted, addr); h != nil {
			now = ledger.Change{Addr: addr, ID: h.ID, In: true}
		} else if id, ok := leaving[addr]; ok {
			now = ledger.Change{Addr: addr, ID: id}
		}
		list = append(list, now)
	}
	s.moved = nil
	return list
}
