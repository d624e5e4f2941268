// Package routing makes of a Snapshot what an Envoy needs beside the endpoints: a cluster for each
// service, the routes to them, and its listeners. It is pure: no clock, no goroutine, no I/O.
// Versions are derived from content, so that servers that know the same services send the same. All
// of it changes with services, not with endpoints, and is made by a goroutine beside the registry's
// (feed.go of package xds), so that no assignment waits for it.
package routing

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig/reserved"
)

// Options are an operator's settings of all clusters.
type Options struct {
	// Subsets are sets of tags by which a request may choose among the endpoints of a
	// service.
	Subsets [][]string

	// Near is which endpoints clients prefer, unless an operator set it for a service. Envoys then
	// follow the weights of localities: assignments say by them how much of a client's requests
	// leaves its zone.
	Near zoneaware.Scope

	Reserved reserved.Names // services with these names have no cluster and no route
}

// Table is the clusters and routes of all services, and never changes.
type Table struct {
	Clusters Set
	Hosts    Set // the virtual hosts
	Routes   Set // RoutesOf(Hosts)

	options  Options
	patience time.Duration // of Envoys that wait for endpoints
	listed   []settings    // of the services of the Snapshot that it was made of
	routes   *route.Table  // of the same
	services []*service    // sorted by name
	hosts    []*host       // sorted by name
}

// New returns a table without services.
func New(opts Options) *Table {
	sets := make([][]string, len(opts.Subsets))
	for i, set := range opts.Subsets {
		sets[i] = slices.Sorted(slices.Values(set)) // another EDS server may have them in another order
	}
	slices.SortFunc(sets, slices.Compare)
	return &Table{options: Options{Subsets: sets, Near: opts.Near, Reserved: opts.Reserved}, patience: patienceFor(0)}
}

// Next returns the table of a Snapshot: t itself if that has the same services and routes. A
// service whose endpoints have all left has a cluster and its routes for as long as the
// Snapshot has it, so that its callers receive 503 and not 404. The error joins why something
// was left out, once.
func (t *Table) Next(snap *registry.Snapshot) (*Table, error) {
	if t.Routes.Version != "" && t.routes == snap.Routes && slices.EqualFunc(t.listed, snap.Services, settings.are) {
		return t, nil
	}
	next := &Table{options: t.options, routes: snap.Routes, listed: make([]settings, len(snap.Services))}
	for i := range snap.Services {
		next.listed[i] = settingsOf(&snap.Services[i])
	}
	var rules []route.Rule
	if snap.Routes != nil { // nothing was decided yet
		rules = snap.Routes.Rules
	}
	all := withTargets(next.listed, rules)
	next.patience = patience(len(all), t.patience)
	m := maker{options: t.options, patience: next.patience}
	next.services, next.hosts = m.services(t.services, all), m.hosts(t.hosts, rules)
	return finish(next), m.err()
}

// withTargets adds the services that only routes name to others, which are sorted by name: their
// callers receive 503, too.
func withTargets(listed []settings, rules []route.Rule) []settings {
	all := slices.Clone(listed)
	for i := range rules {
		for _, to := range rules[i].To {
			if _, known := slices.BinarySearchFunc(listed, to.Service, settings.compare); !known {
				all = append(all, settings{name: to.Service})
			}
		}
	}
	slices.SortFunc(all, func(a, b settings) int { return a.compare(b.name) })
	return slices.Compact(all)
}

// For returns the part of t that a client may read. A route to several services is for those
// that may read all of them.
func (t *Table) For(may func(service string) bool) *Table {
	part := &Table{options: t.options, patience: t.patience}
	for _, s := range t.services {
		if may(s.name) {
			part.services = append(part.services, s)
		}
	}
	if len(part.services) == len(t.services) {
		return t
	}
	var rules []route.Rule
	for _, h := range t.hosts {
		for _, r := range h.rules {
			if !slices.ContainsFunc(r.To, func(to route.Target) bool { return !may(to.Service) }) {
				rules = append(rules, r)
			}
		}
	}
	part.hosts = (&maker{options: t.options}).hosts(t.hosts, rules) // its errors are known from t
	return finish(part)
}

// Named returns the clusters of these services, whether they exist or not: Envoy would keep a
// request for a cluster that it asked for, and was not sent, until its time is over. Those of
// unknown services are taken from before, which Named returned, if that has them. To a client, a
// service that it may not read is an unknown one.
func (t *Table) Named(names []string, may func(service string) bool, before Set) Set {
	m := maker{options: t.options, patience: t.patience}
	found := make([]*Resource, 0, len(names))
	for _, name := range names {
		if fleet.CheckService(name) != nil {
			continue
		}
		hidden := may != nil && !may(name)
		if i, ok := t.Clusters.search(name); ok && !hidden {
			found = append(found, t.Clusters.Resources[i])
		} else if i, ok := before.search(name); ok && !hidden { // else it may be the one of the table
			found = append(found, before.Resources[i])
		} else if s := m.service(settings{name: name}); s.cluster != nil {
			found = append(found, s.cluster)
		}
	}
	return SetOf(found)
}

// APIClusters returns the clusters of these services for gRPC clients without a proxy, whether
// they exist or not. Those clients reject most settings that an operator may choose for Envoys.
// Clusters that before has, which APIClusters returned, are taken from there.
func APIClusters(names []string, before Set) Set { return New(Options{}).Named(names, nil, before) }
