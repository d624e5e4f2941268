package xds

import (
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// clientGroup is a set of clients that have the same clusters and routes, and should have the same. Most clients fall
// into one group, so a query about all clients is as cheap as a query about a few.
type group struct {
	clusters, hosts state
	clients         []*ledger.Account
	lacks           map[string]struct{} // Services whose cluster or routes these clients have not accepted yet.
}

// typeState holds the resources of one type that a client has, and those that it should have.
type state struct {
	asked     bool
	has, want routing.Set
}

func (s state) key() [2]string { return [2]string{s.has.Version, s.want.Version} }

// groupCache caches the grouping of all clients.
type groups struct {
	mu    sync.Mutex
	as    uint64 // The value of configFeed.generation for which the groups were computed.
	known []*group
}

// RouteAckStatus returns how many clients subscribe to the routes of a host, and how many of them have acknowledged the
// current routes, or their removal. Clients that have never been allowed to read the target services are not counted.
func (s *Server) RouteStanding(r fleet.Route) ledger.AckStatus {
	return s.standing(r.Host, s.feed.current(), func(c *group) state { return c.hosts })
}

// ClusterAckStatus is like RouteAckStatus, for the cluster of a service.
func (s *Server) ClusterStanding(service string) ledger.AckStatus {
	return s.standing(service, s.feed.configured(service), func(c *group) state { return c.clusters })
}

// configAckStatus counts the clients that have the desired version of the named resource. current must be true only if
// the table already contains the newest version. The groups are read after that check, so they are at least as recent.
func (s *Server) standing(name string, current bool, of func(*group) state) ledger.AckStatus {
	var st ledger.AckStatus
	var behind []*ledger.Account
	for _, c := range s.feed.all() {
		state := of(c)
		want, has := state.want.Find(name), state.has.Find(name)
		switch {
		case !state.asked || current && want == nil && has == nil:
			continue
		case current && want != nil && has != nil && has.Version == want.Version:
			st.Have += len(c.clients)
		default: // The client is behind, or is about to be sent a newer version.
			behind = append(behind, c.clients...)
		}
		st.Of += len(c.clients)
	}
	st.Behind = s.ledger.Nodes(behind)
	return st
}

// ServiceAcks returns what the clients of a service have acknowledged. A client that subscribes to clusters or routes
// counts as behind on a new service until it has accepted those too.
func (s *Server) Standings(service string) ledger.ServiceAcks {
	var lacking []*ledger.Account
	for _, c := range s.feed.all() {
		if _, lacks := c.lacks[service]; lacks {
			lacking = append(lacking, c.clients...)
		}
	}
	return s.ledger.ServiceAcksWithUnrouted(service, lacking)
}

// clientGroups returns the current groups, and recomputes them if necessary.
func (f *feed) all() []*group {
	f.groups.mu.Lock()
	defer f.groups.mu.Unlock()
	if as := f.moves.Load(); f.groups.as != as || f.groups.known == nil {
		f.groups.as, f.groups.known = as, f.gather()
	}
	return f.groups.known
}

func (f *feed) gather() []*group {
	table, list := f.latest(), []*group{}
	known := make(map[[2][2]string]*group)
	for _, s := range f.followers() {
		clusters, hosts := s.states(table)
		if !clusters.asked && !hosts.asked {
			continue
		}
		key := [2][2]string{clusters.key(), hosts.key()}
		c := known[key]
		if c == nil {
			c = &group{clusters: clusters, hosts: hosts, lacks: make(map[string]struct{})}
			c.compare()
			known[key], list = c, append(list, c)
		}
		c.clients = append(c.clients, s.client)
	}
	return list
}

// findUnrouted computes the services that the group's clients cannot route to yet. If a route to several services is
// waiting for the cluster of one of them, the other services are not counted as unrouted, because they may have routes
// of their own.
func (c *group) compare() {
	clusters, _ := c.clusters.want.Diff(c.clusters.has)
	for _, r := range clusters {
		if c.clusters.has.Find(r.Name) == nil {
			c.lacks[r.Name] = struct{}{}
		}
	}
	var unrouted []string
	hosts, _ := c.hosts.want.Diff(c.hosts.has)
	for _, r := range hosts {
		waits := func(service string) bool { _, lacks := c.lacks[service]; return lacks }
		if c.hosts.has.Find(r.Name) == nil && !slices.ContainsFunc(r.Clusters, waits) {
			unrouted = append(unrouted, r.Clusters...)
		}
	}
	for _, service := range unrouted {
		c.lacks[service] = struct{}{}
	}
}

// wildcardStates returns the client's state for clusters and for routes. Clusters that are subscribed by name are not
// included.
func (s *follower) states(table *routing.Table) (clusters, hosts state) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.of(routing.ClusterURL); i.all {
		clusters = state{true, i.taken(), s.wanted(table, i)}
	}
	if i := s.of(routing.RoutesURL); i.routes() {
		hosts = state{true, i.has, s.wanted(table, i)}
	}
	return clusters, hosts
}
