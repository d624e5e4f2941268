package status

import (
	"fmt"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/envoyreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// checkReportedEnvoys reports the Envoys that keep exiting or cannot accept connections. An Envoy's figures cover all
// of its services, so they never explain away a finding about one service.
func (s *statusBuilder) checkReportedEnvoys(envoys []client.ReportedEnvoy) {
	for _, e := range envoys {
		if e.Problem == "" {
			continue
		}
		s.addProblem(finding.KindEnvoyFailing, dismissible(finding.KindEnvoyFailing, client.Finding{
			Name:  envoyreports.Name(e),
			Since: e.ProblemSince,
			Symptom: fmt.Sprintf("Envoy %s (%s, listener %s) %s",
				ledger.ShortLabel(ledger.Label(e.Node, e.Machine)), e.Address, e.Listener, e.Problem),
			Command: "rollcall clients --node " + shellword.Quote(e.Node),
		}))
	}
}
