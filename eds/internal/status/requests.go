package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

// checkStalledEndpoints reports endpoints that pass their health check but finish no requests. A TCP check does not
// notice a hung application, because the kernel still accepts its connections.
func (s *statusBuilder) checkStalledEndpoints(in Input) {
	for _, svc := range in.Snapshot.Services {
		// Hashing can send an endpoint nothing but the streams of one caller, which looks the same as a stall.
		if override.IsHashingPolicy(svc.Policy) {
			continue
		}
		for _, stalled := range in.Stalled[svc.Name] {
			atAddr := svc.EndpointsAt(stalled.Addr)
			// An endpoint that is out of service or held by the guard fails its health check, which other findings cover.
			if len(atAddr) == 0 || !atAddr[0].Served || atAddr[0].Held {
				continue
			}
			s.addProblem(finding.KindStalled, client.Finding{
				Service: svc.Name,
				Name:    stalled.Addr.String(),
				Since:   stalled.Since,
				Command: "rollcall why " + shellQuote(svc.Name) + " " + stalled.Addr.String(),
				Text: fmt.Sprintf("%s: none of the last %d requests to %s has finished, but requests to other "+
					"endpoints do; its application may be hung even though its health check passes",
					svc.Name, stalled.Requests, stalled.Addr),
			})
		}
	}
}

// checkPenalties reports endpoints that get less traffic because most of their requests fail. checkOutliers reports the
// endpoints whose requests all fail.
func (s *statusBuilder) checkPenalties(in Input) {
	for _, svc := range in.Snapshot.Services {
		for _, ep := range svc.Endpoints {
			if !ep.Penalized || isOutlier(&svc, ep.Addr) {
				continue
			}
			if _, isReported := in.FailingPaths[svc.Name][ep.Addr]; isReported {
				continue
			}
			s.addProblem(finding.KindFailsRequests, client.Finding{
				Service: svc.Name,
				Name:    ep.Addr.String(),
				Command: "rollcall why " + shellQuote(svc.Name) + " " + ep.Addr.String(),
				Because: s.causes.keyForEndpoint(svc.Name, ep.Addr),
				Text: fmt.Sprintf("%s: most requests to %s fail even though its health check passes; "+
					"Envoys give it 10%% of its weight", svc.Name, ep.Addr),
			})
		}
	}
}
