package xds

import (
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
)

// A drain uses this file to learn when the endpoint's process can stop (see membersync.Receipts):
//
//  1. It waits until Idle is true, which means that no client reports a request in flight to the endpoint, and that
//     no reports are still expected.
//  2. It calls UnconfirmedMachines, because some clients have requests that they do not report.
//  3. It calls StopLingering. The member waits until those machines have closed their connections, and then briefly for
//     all other connections.
//
// An Envoy reports requests only for the endpoints in its assignment. A draining endpoint therefore lingers: it stays
// in the assignment, marked as unhealthy.

// clusterWarmupTime is how long an Envoy may take to start using a cluster after it was sent. It first waits for the
// endpoints, which follow immediately.
const clusterWarmupTime = 2 * time.Second

// Idle reports whether no client reports a request in flight to a draining endpoint. The reports come from the clients'
// load reporting (LRS) streams, and loadstats.Table evaluates them. Idle tells it which reporters were never sent the
// endpoint, because none of their streams has it in its subset of the service.
func (s *Server) Idle(e loadstats.DrainingEndpoint, now time.Time) bool {
	e.Subscribers = make(map[loadstats.Reporter]bool)
	subscribers := s.ledger.ListSubscribers(e.Service)
	for _, sub := range subscribers {
		reporter := loadstats.Reporter{Node: sub.Node, From: sub.Machine}
		// A reporter may have several streams, and any of them can give it the endpoint.
		e.Subscribers[reporter] = e.Subscribers[reporter] || !sub.Excludes(e.Addr)
	}
	// Missing reports are checked first. Otherwise an Envoy's first report could arrive between the two checks, and
	// neither would wait for its requests.
	isWaiting := s.awaitsMissingReports(e, subscribers, now)
	return s.loads.Idle(e, now) && !isWaiting
}

// awaitsMissingReports reports whether a drain must wait for an Envoy that subscribes here, but does not report here. The
// endpoint lingers meanwhile, or that Envoy would stop reporting its requests to any server. The first row that matches
// applies:
//
//	Situation                                    The drain
//	the connections are known to be visible      relies on the connections
//	the Envoy has only just connected            waits for its reports, which follow its subscription
//	another server may have its reports          waits until no other server knows of a request in flight
//	otherwise                                    goes on, and the Envoy's machine is unconfirmed
//
// A subscription does not say whether its client sends reports at all. NoPanic stands for that, because a bootstrap
// declares it so that drains can rely on the reports.
func (s *Server) awaitsMissingReports(e loadstats.DrainingEndpoint, subscribers []ledger.Subscriber, now time.Time) bool {
	if e.ReportWait == 0 {
		return false
	}
	peers := s.opts.CountReportPeers()
	arrivalTime := reportSearchTime
	// Each attempt at another server delays the reports, even if that server is down or still starting.
	if peers == 0 && !s.opts.HasOtherServers() {
		arrivalTime = draintime.ReportReconnectDelay + 3*loadstats.Interval
	}
	var anyMissing, anyOnTheirWay bool
	for _, sub := range subscribers {
		expectsReports := sub.NoPanic && !sub.Excludes(e.Addr)
		if expectsReports && !s.reportStreams.has(sub.Process) {
			anyMissing = true
			hasJustConnected := now.Sub(sub.ConnectionChanged) < min(e.ReportWait, arrivalTime)
			anyOnTheirWay = anyOnTheirWay || hasJustConnected
		}
	}
	// The peers are queried even while reports are on their way, so that their answers are ready when that wait ends.
	mayBeBusyElsewhere := anyMissing && peers > 0 && !s.opts.IdleAtPeers(e, peers, now)
	hasTimeLeft := now.Sub(e.RequestedAt) < e.ReportWait // New Envoys could keep arriving forever.
	return (anyOnTheirWay && hasTimeLeft) || mayBeBusyElsewhere
}

// UnconfirmedMachines returns the machines (see fleet.Party) whose clients may still have requests in flight to an
// endpoint, even though none are reported.
//
// A client is confirmed to have no request in flight only if all of these hold:
//   - It reports by endpoint, as Envoy does, and reports none. Other clients count by locality, or do not report.
//   - The endpoint lingers in its assignment. That is not guaranteed if it receives only a subset (a part) of the
//     service.
//   - Its cluster has not been replaced since the endpoint went into service, because Envoy's reports omit the requests
//     of a replaced cluster (seen with 1.40.0).
//
// If an Envoy reads its clusters from a file, the server notices a replacement only with api_type GRPC. With delta ADS,
// a drain just after the replacement can therefore cut off a request.
func (s *Server) UnconfirmedMachines(e loadstats.DrainingEndpoint) []netip.Addr {
	confirmedIdle := s.loads.ConfirmedIdle(e)
	// In panic mode, which begins when too few endpoints are healthy, Envoy sends requests to unhealthy endpoints too.
	// An endpoint whose lingering would cause that lingers only for the clients that have disabled panic mode.
	lingersIfPanicEnabled := s.publisher.IsLingering(e.Service, e.Addr, false /* noPanic */)
	lingersIfPanicDisabled := s.publisher.IsLingering(e.Service, e.Addr, true /* noPanic */)
	var machines []netip.Addr
	for _, sub := range s.ledger.ListSubscribers(e.Service) {
		lingers := lingersIfPanicEnabled
		if sub.NoPanic {
			lingers = lingersIfPanicDisabled
		}
		isIdle := confirmedIdle[loadstats.Reporter{Node: sub.Node, From: sub.Machine}]
		hasEndpoint := lingers && !sub.HasPart()
		clusterInUseAt := sub.Since.Add(clusterWarmupTime) // Since is when the client was last sent the cluster.
		hasSameCluster := e.ServedSince.After(clusterInUseAt)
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
