package api

import (
	"context"
	"net/url"
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// envoyCheck reports whether the fleet is known to have Envoys, none of which matches.
type envoyCheck func(matches func(client.Follower) bool) bool

// newEnvoyCheck returns an envoyCheck for one request. The list of all clients is large and involves every EDS server,
// so it is read at most once, and only if no client of this server matches.
func (a *apiHandler) newEnvoyCheck(ctx context.Context) envoyCheck {
	local := sync.OnceValue(func() (list []client.Follower) {
		for _, e := range ledger.Envoys(a.Clients()) {
			list = append(list, viewClient(e))
		}
		return list
	})
	elsewhere := sync.OnceValues(func() (list []client.Follower, isComplete bool) {
		if a.FleetClients == nil {
			return nil, true
		}
		list, unreachable, err := a.FleetClients.ListElsewhere(ctx, url.Values{})
		isConsul := func(c client.Follower) bool { return c.Transport == ledger.TransportConsul }
		return slices.DeleteFunc(list, isConsul), err == nil && len(unreachable) == 0
	})
	return func(matches func(client.Follower) bool) bool {
		if slices.ContainsFunc(local(), matches) {
			return false
		}
		others, isComplete := elsewhere()
		hasEnvoys := len(local())+len(others) > 0
		return isComplete && hasEnvoys && !slices.ContainsFunc(others, matches)
	}
}
