package sitecheck

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

const (
	// outageDelay is how long a host may lack its route or endpoints, as during a restart, before it is down.
	outageDelay = 30 * time.Second
	// Under a wildcard DNS record every name works, so one that is dropped sooner than this was probably mistyped.
	establishedAfter = time.Hour
	// A host that has both stopped and left DNS is no problem. It is remembered for this long, because its machine may
	// only be rebooting during an outage of DNS.
	keepWithdrawn = time.Hour
)

// Route summarizes where a host leads. If the host has a rule for "/", only that rule matters, because the site is not
// down when one of its other paths is.
type Route struct {
	Services     []string `json:"services"` // Sorted, and never empty.
	Prefix       string   `json:"prefix"`   // The host's shortest path prefix.
	IsByOperator bool     `json:"by_operator,omitempty"`
}

func (r Route) equal(other Route) bool {
	return r.Prefix == other.Prefix && r.IsByOperator == other.IsByOperator && slices.Equal(r.Services, other.Services)
}

// The values of Loss.Kind.
const (
	lostRoute     = "route"
	lostEndpoints = "endpoints"
)

// Loss says that a host has no route, or no endpoint in service. It is zero while the host has both.
type Loss struct {
	Kind  string    `json:"kind"`
	Since time.Time `json:"since"`
	// The services were seen to stop normally. This outlasts the Snapshot's memory of them.
	IsShutdown      bool `json:"shutdown,omitempty"`
	IsUnderWildcard bool `json:"wildcard,omitempty"` // The host has no DNS record of its own.
}

func (r Record) hasLoss() bool { return r.Loss.Kind != "" }

// routeIndex holds the parts of a route.Table that concern sites.
type routeIndex struct {
	table     *route.Table
	public    map[string]Route // By exact host name.
	internal  map[string]bool  // The routes, as host and prefix, that are only for internal callers.
	wildcards []route.Rule     // The public rules whose host is a wildcard.
}

func indexRoutes(table *route.Table) routeIndex {
	index := routeIndex{table: table, public: make(map[string]Route), internal: make(map[string]bool)}
	if table == nil {
		return index
	}
	for _, rule := range table.Rules {
		if rule.Settings.IsInternal() {
			index.internal[rule.Host+rule.Prefix] = true
		}
	}
	for _, rule := range cmp.Or(table.Public, table).Rules { // A host's shortest prefix comes last.
		if strings.HasPrefix(rule.Host, "*") {
			index.wildcards = append(index.wildcards, rule)
		}
		// A service's own name is meant for internal callers, and must not leak into DNS queries.
		if !route.IsDomain(rule.Host) || rule.Source == route.ServiceName {
			continue
		}
		var services []string
		if rule.Prefix != "/" {
			services = index.public[rule.Host].Services
		}
		for _, target := range rule.To {
			services = append(services, target.Service)
		}
		slices.Sort(services)
		index.public[rule.Host] = Route{slices.Compact(services), rule.Prefix, rule.Source == route.Operator}
	}
	return index
}

// hasWildcardTo reports whether a wildcard route leads a host to one of the services.
func (index routeIndex) hasWildcardTo(host string, services []string) bool {
	isWanted := func(target route.Target) bool { return slices.Contains(services, target.Service) }
	return slices.ContainsFunc(index.wildcards, func(rule route.Rule) bool {
		return strings.HasSuffix(host, rule.Host[1:]) && slices.ContainsFunc(rule.To, isWanted)
	})
}

// Operators reports what operators have declared to be intended, at the given time or later.
type Operators interface {
	HasRetired(service string, since time.Time) bool
	HasDismissed(host string, since time.Time) bool
}

// fleetView is the state of the fleet at one moment.
type fleetView struct {
	now       time.Time
	snapshot  *registry.Snapshot
	routes    routeIndex
	operators Operators
	hasEnvoy  bool
}

// isServing reports whether any service of a route has an endpoint in service.
func (v fleetView) isServing(r Route) bool {
	return slices.ContainsFunc(r.Services, func(name string) bool {
		svc, _ := v.snapshot.Find(name)
		return slices.ContainsFunc(svc.Endpoints, func(e *registry.Endpoint) bool { return e.Served })
	})
}

// follow returns the record of a host with its current route and loss. That is the same pointer if nothing has changed.
func (v fleetView) follow(host string, before *Record) *Record {
	r := *before
	current, isRouted := v.routes.public[host]
	if r.Route.Prefix == "/" && current.Prefix != "/" { // The remaining paths do not make up for the site.
		isRouted = false
	}
	if isRouted {
		r.Route = current
	}
	switch {
	case !isRouted:
		r.Loss = v.lossOf(r, lostRoute)
	case !v.isServing(r.Route):
		r.Loss = v.lossOf(r, lostEndpoints)
	case r.hasLoss():
		r.Loss = Loss{}
		r.ServingSince = v.now
	}
	r.NoEnvoySince = sinceWhen(!v.hasEnvoy, r.NoEnvoySince, v.now)
	if r.Loss == before.Loss && r.Route.equal(before.Route) && r.NoEnvoySince.Equal(before.NoEnvoySince) {
		return before
	}
	return new(r)
}

func (v fleetView) lossOf(r Record, kind string) Loss {
	loss := r.Loss
	loss.Kind = kind
	loss.Since = sinceWhen(true, loss.Since, v.now)
	for _, name := range r.Route.Services {
		if svc, known := v.snapshot.Find(name); known && svc.Last != nil {
			loss.IsShutdown = svc.HasShutDown()
			if !loss.IsShutdown {
				break
			}
		}
	}
	return loss
}

// shouldForget reports whether a host is no longer meant to work. No problem ends by age here. The first case that fits
// applies:
//
//	The host                                                                 Forgotten
//	has a route and an endpoint                                              no
//	had its route removed, made internal, or replaced with a wildcard        yes
//	has only retired services, or its outage was dismissed                   yes
//	may only be restarting                                                   no
//	has never passed                                                         yes
//	was taken out of DNS as well, which has already ended its problem        after keepWithdrawn
//	has a DNS record of its own                                              no
//	is under a wildcard record, and its service runs without the route       unless it was established
//	is under a wildcard record, and its service has stopped                  if it stopped normally
func (v fleetView) shouldForget(host string, r *Record) bool {
	switch {
	case !r.hasLoss():
		return false
	case r.Loss.Kind == lostRoute && v.wasUnroutedOnPurpose(host, r.Route):
		return true
	case v.isRetired(r), v.operators.HasDismissed(host, r.outageSince()):
		return true
	case v.now.Sub(r.Loss.Since) < outageDelay:
		return false
	case !r.IsWatched:
		return true
	case r.IsNotInDNS:
		return v.now.Sub(r.Loss.Since) >= keepWithdrawn
	case !r.Loss.IsUnderWildcard:
		return false
	case v.isServing(r.Route):
		return r.Loss.Since.Sub(r.AddedAt) < establishedAfter
	}
	return r.Loss.IsShutdown
}

// wasUnroutedOnPurpose is for a route that has gone. Only an operator can make an operator's route go.
func (v fleetView) wasUnroutedOnPurpose(host string, last Route) bool {
	return last.IsByOperator || v.routes.internal[host+last.Prefix] || v.routes.hasWildcardTo(host, last.Services)
}

// isRetired reports whether all services of a host are retired. Only an empty service can be retired, so a retirement
// after ServingSince is about the current loss, even if it came before this server noticed that loss.
func (v fleetView) isRetired(r *Record) bool {
	return !slices.ContainsFunc(r.Route.Services, func(name string) bool {
		return !v.operators.HasRetired(name, r.ServingSince)
	})
}
