package registry

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// MixedSites describes two endpoints in service that both claim hosts, but have none in common. They are probably
// different applications with one service name. A service gets the routes of all its endpoints, so each of them then
// answers requests that are meant for the other.
type MixedSites struct {
	Endpoints [2]*Endpoint
	Hosts     [2]string // The first host that each endpoint claims.
	Since     time.Time // Since when the service has had such a pair, which need not have been the same one.
}

// maxComparedClaims limits the different lists of routes with which each endpoint is compared.
const maxComparedClaims = 16

// findMixedSites returns the service's first such pair, or nil. The candidates must have been evaluated.
func (svc *serviceCandidates) findMixedSites(now time.Time, last *Snapshot) *MixedSites {
	if !svc.routeCounts.mayBeDisjoint() {
		return nil
	}
	var distinct []rankedCandidate
	for _, cand := range svc.ranked {
		claimsTheSame := func(other rankedCandidate) bool { return slices.Equal(cand.routes, other.routes) }
		if !cand.served || !cand.alive || len(cand.routes) == 0 || slices.ContainsFunc(distinct, claimsTheSame) {
			continue
		}
		for _, other := range distinct {
			if shareHost(cand.routes, other.routes) {
				continue
			}
			mixed := &MixedSites{
				Endpoints: [2]*Endpoint{other.endpoint, cand.endpoint},
				Hosts:     [2]string{other.routes[0].Host, cand.routes[0].Host},
				Since:     now,
			}
			if before, _ := last.Find(svc.name); before.MixedSites != nil {
				mixed.Since = before.MixedSites.Since
			}
			return mixed
		}
		if len(distinct) < maxComparedClaims {
			distinct = append(distinct, cand)
		}
	}
	return nil
}

// mayBeDisjoint rules out the usual service, whose live members all claim one route or none, without visiting them.
func (counts *routeCounts) mayBeDisjoint() bool {
	for _, n := range counts.claims {
		if n.alive == counts.numAlive {
			return false
		}
	}
	return len(counts.claims) > 1
}

func shareHost(a, b []fleet.Route) bool {
	return slices.ContainsFunc(a, func(x fleet.Route) bool {
		return slices.ContainsFunc(b, func(y fleet.Route) bool { return x.Host == y.Host })
	})
}
