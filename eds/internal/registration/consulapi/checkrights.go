package consulapi

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
)

// authorizeChecks returns an error if the sender is not allowed to define these checks for the endpoint at addr. With
// --allow-address, a sender can register another machine's address, where a firewall may admit the EDS servers but not
// the sender. A request that could change something there is therefore only sent to the sender's own machine.
func (a *Agent) authorizeChecks(r *http.Request, addr netip.AddrPort, checks []check) error {
	i := slices.IndexFunc(checks, check.mayChangeState)
	if i < 0 {
		return nil
	}
	if _, err := sender.ResolveEndpoint(r, addr, a.opts.LocalAddr, nil); err == nil && !regapi.IsProxied(r) {
		return nil
	}
	return problem.Errorf(http.StatusForbidden, "check %.200q has a Body or a Method other than GET, HEAD and OPTIONS, "+
		"which only a sender at %s may define: register from that machine without a proxy, or use a GET request",
		checks[i].ID, addr.Addr())
}

// mayChangeState reports whether the check sends a request that HTTP does not define as safe.
func (c check) mayChangeState() bool {
	return c.Run != nil && (c.Run.Spec.Body != "" ||
		!slices.Contains([]string{"", http.MethodGet, http.MethodHead, http.MethodOptions}, c.Run.Spec.Method))
}
