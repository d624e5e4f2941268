package warn

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// unsettledReason is like ledger.Client.RoutesWithheld, for a server that does not answer any client yet.
const unsettledReason = "it has just started, and withholds all updates until it has settled"

// withheldRouteWarnings lists the Envoys that may get a changed route, login or other setting of a route only later.
func withheldRouteWarnings(
	snap *registry.Snapshot,
	changes []Change,
	envoys fleetEnvoys,
	peers []observed.Server,
) (warnings []string) {
	if !slices.ContainsFunc(changes, Change.concernsRoutes) {
		return nil
	}
	nodesByReason := make(map[string][]string)
	// Listing the other servers' Envoys is slow in a large fleet, so an ordinary write does without.
	if slices.ContainsFunc(peers, func(s observed.Server) bool { return s.HasJustStarted }) {
		others, _ := envoys.elsewhere()
		for _, c := range others {
			nodesByReason[c.RoutesWithheld] = append(nodesByReason[c.RoutesWithheld], c.Node)
		}
	}
	for _, e := range envoys.local() {
		reason := e.RoutesWithheld
		takesRoutes := slices.ContainsFunc(e.Kinds, func(k ledger.TypeProgress) bool { return k.Name == "routes" })
		if takesRoutes && !snap.Knowledge.HasSettled() {
			reason = unsettledReason
		}
		nodesByReason[reason] = append(nodesByReason[reason], sanitize.Name(e.Node))
	}
	delete(nodesByReason, "")
	for _, reason := range slices.Sorted(maps.Keys(nodesByReason)) {
		nodes := slices.Compact(slices.Sorted(slices.Values(nodesByReason[reason])))
		warnings = append(warnings, fmt.Sprintf("this change may not apply yet at %s, whose EDS server says: %s",
			strings.Join(sanitize.ShortList(nodes), ", "), sanitize.Clean(reason)))
	}
	return warnings
}

// concernsRoutes reports whether the edit sets, repeats or removes something that reaches Envoy in its routes.
func (c Change) concernsRoutes() bool {
	return neededResourceType([]override.Override{c.Was, c.Next}) == "routes"
}
