package xds

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

// applies is how long an Envoy may take to use another cluster once it was sent: it waits for the
// endpoints, which follow at once.
const applies = 2 * time.Second

// Idle reports whether no client reports a request in flight at an endpoint; see loadstats.Table.
func (s *Server) Idle(e loadstats.Leaver, now time.Time) bool {
	lacking := make(map[loadstats.Reporter]bool)
	for _, u := range s.ledger.ListSubscribers(e.Service) {
		who := loadstats.Reporter{Node: u.Node, From: u.From}
		others, known := lacking[who]
		lacking[who] = u.Excludes(e.Addr) && (others || !known)
	}
	e.Lacking = lacking
	return s.loads.Idle(e, now)
}

// Unsure returns the machines (fleet.Party) of clients that may have requests in flight at an endpoint
// although none is reported. An Envoy's reports lack the requests of a cluster that another one has
// replaced (seen with 1.40.0), and those to endpoints that it was not sent as unhealthy, as those are that have left
// its part. Other clients count by locality, or report nothing.
func (s *Server) Unsure(e loadstats.Leaver) []netip.Addr {
	cleared, shown := s.loads.Cleared(e), make(map[bool]bool)
	for _, noPanic := range []bool{false, true} {
		shown[noPanic] = s.publisher.IsLingering(e.Service, e.Addr, noPanic)
	}
	var machines []netip.Addr
	for _, u := range s.ledger.ListSubscribers(e.Service) {
		if cleared[loadstats.Reporter{Node: u.Node, From: u.From}] && shown[u.NoPanic] && !u.HasPart() && e.Served.After(u.Since.Add(applies)) {
			continue
		}
		if !slices.Contains(machines, u.From) {
			machines = append(machines, u.From)
		}
	}
	slices.SortFunc(machines, netip.Addr.Compare)
	return machines
}

// LetGo takes an endpoint of a program that drains out of the assignments in which it stays as unhealthy.
// Clients then close their connections to it once no request needs them.
func (s *Server) LetGo(e loadstats.Leaver) { s.publisher.StopLingering(e.Service, e.Addr) }
