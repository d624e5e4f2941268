package api

import (
	"context"
	"net/url"
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fleetEnvoys answers the questions of one request about the fleet's Envoys. The list of all clients is large and involves
// every EDS server, so it is read at most once, and only if this server's clients do not settle the question.
type fleetEnvoys struct {
	local     func() []ledger.Envoy
	elsewhere func() (list []client.Follower, isComplete bool)
}

func (a *apiHandler) newFleetEnvoys(ctx context.Context) fleetEnvoys {
	return fleetEnvoys{
		local: sync.OnceValue(func() []ledger.Envoy { return ledger.Envoys(a.Clients()) }),
		elsewhere: sync.OnceValues(func() (list []client.Follower, isComplete bool) {
			if a.FleetClients == nil {
				return nil, true
			}
			list, unreachable, err := a.FleetClients.ListElsewhere(ctx, url.Values{})
			isConsul := func(c client.Follower) bool { return c.Transport == ledger.TransportConsul }
			return slices.DeleteFunc(list, isConsul), err == nil && len(unreachable) == 0
		}),
	}
}

// namesOf returns the sorted names of the Envoys that match, on all servers that respond.
func (f fleetEnvoys) namesOf(matches func(client.Follower) bool) (names []string) {
	others, _ := f.elsewhere()
	all := slices.Clone(others)
	for _, e := range f.local() {
		all = append(all, viewClient(e))
	}
	for _, c := range all {
		if matches(c) {
			names = append(names, c.Node)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// noneMatches reports whether the fleet is known to have Envoys, none of which matches.
func (f fleetEnvoys) noneMatches(matches func(client.Follower) bool) bool {
	if slices.ContainsFunc(f.local(), func(e ledger.Envoy) bool { return matches(viewClient(e)) }) {
		return false
	}
	others, isComplete := f.elsewhere()
	hasEnvoys := len(f.local())+len(others) > 0
	return isComplete && hasEnvoys && !slices.ContainsFunc(others, matches)
}
