package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// lostEndpoint is an endpoint that went down unexpectedly.
type lostEndpoint struct {
	service, cause, advice string
	addr                   netip.AddrPort
	since                  time.Time
}

// checkLostEndpoints adds notes about endpoints that went down within the last hour, which is how long gossip remembers
// them, unless another process has taken over the address. Services with no endpoint in service are skipped, because
// checkEmptyServices reports them.
func (s *statusBuilder) checkLostEndpoints(in Input) {
	all := findLostEndpoints(in)
	slices.SortFunc(all, func(a, b lostEndpoint) int { return cmp.Or(b.since.Compare(a.since), a.addr.Compare(b.addr)) })
	for i, lost := range all[:min(len(all), maxListedPerKind)] {
		advice := lost.advice
		if !in.Losses.isStillMissing(lost.service, lost.since) {
			advice = joinClauses(advice, "the service is back to its previous size")
		}
		s.addNote(i+1, finding.KindEndpointLost, client.Finding{
			Service: lost.service,
			Name:    lost.addr.String(),
			Symptom: fmt.Sprintf("%s: %s has been down for %s: %s",
				lost.service, lost.addr, roundDuration(in.Now.Sub(lost.since)), lost.cause),
			Advice:  advice,
			Command: whyCommand(lost.service, lost.addr),
			Since:   lost.since,
			Because: s.causes.keyForEndpoint(lost.service, lost.addr),
		})
	}
	s.Endpoints.Lost = len(all)
}

func findLostEndpoints(in Input) (all []lostEndpoint) {
	serving := make(map[string]registry.Service)
	for _, svc := range in.Snapshot.Services {
		if served, _ := svc.Count(); served == 0 {
			continue
		}
		serving[svc.Name] = *svc
		for _, e := range svc.Endpoints {
			if e.Served || e.Override != nil || e.IsInMaintenance() {
				continue
			}
			// checkOutliers reports the endpoints that fail only real requests.
			failsChecks := e.IsDown() && e.State != registry.StateLying
			// Of several endpoints at one address, only the first owns it.
			if failsChecks && svc.EndpointsAt(e.Addr)[0] == e {
				lost := lostEndpoint{service: svc.Name, addr: e.Addr, since: e.Since}
				lost.cause, lost.advice = downReason(in, svc, e)
				all = append(all, lost)
			}
		}
	}
	// Add the dead upstreams that their service no longer lists.
	for _, m := range in.Snapshot.Members {
		diedWithoutDrain := m.Liveness == fleet.Dead && m.Endpoint.Health != fleet.Draining
		hasDied := diedWithoutDrain || m.Crashes.IsFinal()
		if !hasDied || m.Role != fleet.RoleUpstream || m.Quarantine != "" {
			continue
		}
		if m.Crashes.IsFailedStart() { // It was never in service, and checkFailedStarts reports it.
			continue
		}
		svc, ok := serving[m.Service]
		if !ok || len(svc.EndpointsAt(m.Endpoint.Addr)) > 0 {
			continue
		}
		if m.Registered.Watched && findByAddr(svc.Departed, m.Endpoint.Addr) == nil {
			continue // The container has restarted on another port.
		}
		lost := lostEndpoint{service: m.Service, cause: "gossip marked it as dead", addr: m.Endpoint.Addr, since: m.Since}
		// Health checks noticed the failure before gossip did.
		if e := findByAddr(svc.Departed, lost.addr); e != nil && e.ID == m.ID && e.IsDown() {
			lost.cause, lost.advice = downReason(in, &svc, e)
			lost.since = e.Since
		}
		all = append(all, lost)
	}
	return all
}

// downReason explains why e is down. If an operator has also taken e out, it gives the failure rather than the
// override.
func downReason(in Input, svc *registry.Service, e *registry.Endpoint) (cause, advice string) {
	if isExcludedByOperator(svc, e) {
		return "it does not respond", ""
	}
	return in.Snapshot.CurrentCause(in.Now, svc, e), adviseAfterReboot(in, downEndpoint{svc.Name, e})
}
