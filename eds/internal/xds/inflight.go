package xds

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

// clusterWarmupTime is how long an Envoy may take to start using a cluster after it was sent. It first waits for the
// endpoints, which follow immediately.
const clusterWarmupTime = 2 * time.Second

// Idle reports whether no client reports a request in flight to a draining endpoint. A drain uses this to learn when
// the endpoint's process can stop. The reports come from the clients' load reporting (LRS) streams, and loadstats.Table
// evaluates them. Idle tells it which reporters were never sent the endpoint, because none of their streams has it in
// its subset of the service.
func (s *Server) Idle(e loadstats.DrainingEndpoint, now time.Time) bool {
	notSentTo := make(map[loadstats.Reporter]bool)
	for _, sub := range s.ledger.ListSubscribers(e.Service) {
		reporter := loadstats.Reporter{Node: sub.Node, From: sub.Machine}
		othersExclude, known := notSentTo[reporter]
		// A reporter may have several streams, and all of them must exclude the endpoint.
		notSentTo[reporter] = sub.Excludes(e.Addr) && (othersExclude || !known)
	}
	e.NotSentTo = notSentTo
	return s.loads.Idle(e, now)
}

// UnconfirmedMachines returns the machines (see fleet.Party) whose clients may still have requests in flight to an
// endpoint, even though none are reported.
//
// An Envoy's reports omit the requests of a cluster that has been replaced (seen with 1.40.0). They also omit requests
// to an endpoint that is no longer in its assignment, so they can only be trusted while the endpoint lingers there as
// unhealthy. That is not guaranteed for an Envoy that receives only a subset (a part) of the service. Other clients
// count by locality, or do not report at all.
func (s *Server) UnconfirmedMachines(e loadstats.DrainingEndpoint) []netip.Addr {
	confirmedIdle, lingersByNoPanic := s.loads.ConfirmedIdle(e), make(map[bool]bool)
	// Whether the endpoint stays in a client's assignment depends on whether the client has disabled Envoy's panic
	// threshold, so look up both cases.
	for _, noPanic := range []bool{false, true} {
		lingersByNoPanic[noPanic] = s.publisher.IsLingering(e.Service, e.Addr, noPanic)
	}
	var machines []netip.Addr
	for _, sub := range s.ledger.ListSubscribers(e.Service) {
		// Trust a client that reports no requests only if it still has the endpoint, receives the whole service, and
		// has not had its cluster replaced since the endpoint went into service.
		isIdle := confirmedIdle[loadstats.Reporter{Node: sub.Node, From: sub.Machine}]
		hasEndpoint := lingersByNoPanic[sub.NoPanic] && !sub.HasPart()
		hasSameCluster := e.ServedSince.After(sub.Since.Add(clusterWarmupTime))
		if isIdle && hasEndpoint && hasSameCluster {
			continue
		}
		if !slices.Contains(machines, sub.Machine) {
			machines = append(machines, sub.Machine)
		}
	}
	slices.SortFunc(machines, netip.Addr.Compare)
	return machines
}

// StopLingering removes a draining endpoint from the assignments that have kept it as unhealthy for the sake of load
// reports. Clients then close their connections to it once their requests have finished.
func (s *Server) StopLingering(e loadstats.DrainingEndpoint) {
	s.publisher.StopLingering(e.Service, e.Addr)
}
