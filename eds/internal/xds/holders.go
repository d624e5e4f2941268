package xds

import (
	"slices"
	"sync"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// group is clients that have the same clusters and routes, and are to have the same: most are in
// one, so that a question about all clients costs no more than one about a few.
type group struct {
	clusters, hosts state
	clients         []*ledger.Account
	lacks           map[string]struct{} // services whose cluster or routes they have yet to accept
}

// state is how far a client is with one type.
type state struct {
	asked     bool
	has, want routing.Set
}

func (s state) key() [2]string { return [2]string{s.has.Version, s.want.Version} }

// groups are those of all clients.
type groups struct {
	mu    sync.Mutex
	as    uint64 // of feed.moves
	known []*group
}

// RouteStanding returns how many clients follow the routes of a host, and how many of them have
// acknowledged these as they are now, be it that there are none. Those that may not read the
// services, and never could, do not count.
func (s *Server) RouteStanding(r fleet.Route) ledger.AckStatus {
	return s.standing(r.Host, s.feed.current(), func(c *group) state { return c.hosts })
}

// ClusterStanding does the same for the cluster of a service.
func (s *Server) ClusterStanding(service string) ledger.AckStatus {
	return s.standing(service, s.feed.configured(service), func(c *group) state { return c.clusters })
}

// standing says how many clients have the resource of this name that they are to have. Current says that
// the table has it as it is: the clients, which are looked at later, are as new at least.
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
		default: // or it is about to receive another one
			behind = append(behind, c.clients...)
		}
		st.Of += len(c.clients)
	}
	st.Behind = s.ledger.Nodes(behind)
	return st
}

// Standings returns what the clients of a service have acknowledged. One that follows clusters
// or routes lacks a new service until it has accepted these, too.
func (s *Server) Standings(service string) ledger.ServiceAcks {
	var lacking []*ledger.Account
	for _, c := range s.feed.all() {
		if _, lacks := c.lacks[service]; lacks {
			lacking = append(lacking, c.clients...)
		}
	}
	return s.ledger.ServiceAcksWithUnrouted(service, lacking)
}

// all returns the groups of now.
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

// compare finds what the clients lack. A route to several services that waits for the cluster of
// one keeps the others from no client: these may have routes of their own.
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

// states returns how far a client is with clusters and routes, unless it asks for them by name.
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
