package status

import (
	"fmt"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// checkCallAddresses reports the TCP services that cannot be called at the address that follows from their name.
func (s *statusBuilder) checkCallAddresses(in Input) {
	anyHasAddress := false
	for _, svc := range in.Snapshot.Services {
		anyHasAddress = anyHasAddress || svc.HasCallAddress()
		if svc.TCP == nil || !svc.TCP.HasCollided || !fleet.IsTCP(svc.Protocol) || !isServing(svc) {
			continue
		}
		s.addProblem(finding.KindNoCallAddress, dismissible(finding.KindNoCallAddress, client.Finding{
			Service: svc.Name,
			Since:   svc.Served()[0].Started,
			Symptom: fmt.Sprintf("%s: it has no address for calls, because its name gives %s, which another service had first",
				svc.Name, calls.AddressOf(svc.Name)),
			Advice:  "give it another name",
			Command: "rollcall services",
		}))
	}
	for _, e := range in.Envoys {
		if !anyHasAddress || !lacksTCPCalls(e) {
			continue
		}
		s.addProblem(finding.KindNoCallAddress, client.Finding{
			Name:    clientName(e),
			Symptom: fmt.Sprintf("%s still runs 0.10.0, so its machine cannot call TCP services at their addresses", clientName(e)),
			Advice:  fmt.Sprintf("upgrade the package there, and run `systemctl reload %s`", calls.Unit),
			Command: "rollcall clients",
		})
	}
}

// lacksTCPCalls reports whether e is an Envoy for calls that was started by 0.10.0. Only that release checks logins but no
// access lists. An Envoy that checks neither is older than 1.40, which does not keep it from calling TCP services.
func lacksTCPCalls(e ledger.Envoy) bool {
	return e.Node == calls.NodeID && e.LacksAccessLists && !e.LacksLogins
}

// addTCPCallers counts the Envoys for calls as asking for each TCP service by name, as with a tcp entry. Envoy reports no
// failed connections, so nothing else would show that a database which has shut down is missed.
func addTCPCallers(counts map[string]subscriberCount, snap *registry.Snapshot, envoys []ledger.Envoy) {
	if !slices.ContainsFunc(envoys, func(e ledger.Envoy) bool { return e.Node == calls.NodeID }) {
		return
	}
	for _, svc := range snap.Services {
		if svc.HasCallAddress() {
			n := counts[svc.Name]
			counts[svc.Name] = subscriberCount{total: max(n.total, 1), byName: max(n.byName, 1)}
		}
	}
}
