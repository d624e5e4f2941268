package status

import (
	"fmt"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// mixedSitesGracePeriod lets a deploy change a service's host without a problem being reported.
const mixedSitesGracePeriod = time.Minute

// checkMixedSites reports services whose endpoints seem to be different applications. The finding has no Name, so that
// its alert and its dismissal outlast the containers.
func (s *statusBuilder) checkMixedSites(in Input) {
	for _, svc := range in.Snapshot.Services {
		mixed := svc.MixedSites
		if mixed == nil || in.Now.Sub(mixed.Since) < mixedSitesGracePeriod {
			continue
		}
		s.addProblem(finding.KindMixedSites, dismissible(finding.KindMixedSites, client.Finding{
			Service: svc.Name,
			Since:   mixed.Since,
			Symptom: fmt.Sprintf("%s: %s claims %s and %s claims %s, but they answer each other's requests because service "+
				"names are fleet-wide", svc.Name,
				nameEndpoint(mixed.Endpoints[0]), mixed.Hosts[0], nameEndpoint(mixed.Endpoints[1]), mixed.Hosts[1]),
			Advice:  "if they are different applications, give each its own service name",
			Command: "rollcall hosts " + shellQuote(svc.Name),
		}))
	}
}
