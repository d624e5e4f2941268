package api

import (
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/envoyreports"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// storeEnvoyReport handles a report from `rollcall envoy run` at the given address.
func (a *apiHandler) storeEnvoyReport(
	w http.ResponseWriter,
	r *http.Request,
	from netip.Addr,
	report client.EnvoyReport,
) error {
	if a.FleetClients == nil {
		return problemf(http.StatusConflict, "%v", envoyreports.ErrNotClient)
	}
	machine := ledger.AddrOf(netip.AddrPortFrom(from, 0).String(), a.GossipIP)
	switch err := a.FleetClients.EnvoyReports().Put(r.Context(), time.Now(), machine, report); {
	case errors.Is(err, envoyreports.ErrNotClient):
		return problemf(http.StatusConflict, "%v", err)
	case errors.Is(err, envoyreports.ErrTooOften):
		return problemf(http.StatusTooManyRequests, "%v", err)
	case errors.Is(err, envoyreports.ErrFull):
		return problemf(http.StatusInsufficientStorage, "%v", err)
	case err != nil:
		return badRequest(err)
	}
	a.FleetClients.RecordReport(machine, report)
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// reportedEnvoys returns the Envoys whose figures belong in the response to GET /clients. A query for one service gets
// none, because the figures cover all services.
func (a *apiHandler) reportedEnvoys(query url.Values) []client.ReportedEnvoy {
	if a.FleetClients == nil || query.Has("service") {
		return nil
	}
	envoys := slices.DeleteFunc(a.FleetClients.EnvoyReports().List(time.Now()), func(e client.ReportedEnvoy) bool {
		return query.Has("node") && e.Node != query.Get("node")
	})
	unconnected := a.FleetClients.Unconnected()
	for i, e := range envoys {
		envoys[i].Unconnected = e.Running && unconnected[ledger.ClientKey{Node: e.Node, Addr: e.Address}.Name()]
	}
	return envoys
}
