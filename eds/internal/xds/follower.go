package xds

import (
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// routed are the types of resources that a feed hands out, in the order in which a stream
// receives them.
var routed = [...]string{routing.ClusterURL, routing.ListenerURL, routing.RoutesURL}

// kinds are their names for people, in the same order.
var kinds = [...]string{"clusters", "listeners", "routes"}

// follower is what one stream asks of a feed, and how far it is.
type follower struct {
	feed   *feed
	client *ledger.Account

	// Set by the stream before it joins the feed.
	id   string // by which the policy knows the client
	grpc bool   // it asks for each of its targets by name

	mu        sync.Mutex  // guards what follows
	policy    Policy      // nil: the client may read every service
	listeners routing.Set // that its node's metadata asks for
	interests [len(routed)]interest
	whole     *routing.Table
	part      *routing.Table // the part of whole that the client may read
	waits     time.Time      // since when a route has waited for a cluster; zero while none does
}

func (s *follower) of(typeURL string) *interest {
	return &s.interests[slices.Index(routed[:], typeURL)]
}

// follows reports whether the stream has asked for resources of a type.
func (s *follower) follows(typeURL string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(typeURL).opened > 0
}

// named returns what a stream that asks by name is to have. Before has what it returned last: to
// make the clusters of 10,000 names takes a second.
func (s *follower) named(a ask, table *routing.Table, may func(service string) bool, before routing.Set) routing.Set {
	switch {
	case a.typeURL == routing.ClusterURL && s.grpc: // the cluster of each target, if without endpoints
		return routing.APIClusters(a.names, before)
	case a.typeURL == routing.ClusterURL:
		return table.NamedClusters(a.names, may, before)
	case s.grpc:
		return routing.APIListeners(a.names, before)
	default:
		return s.listeners.Only(a.names)
	}
}

func (s *follower) listen(at routing.Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listeners = at
}

// prepare makes what a stream asks for by name, without the lock. What it returns is called with
// it.
func (s *follower) prepare(a ask, table *routing.Table) func(*interest) {
	s.mu.Lock()
	i := s.of(a.typeURL)
	before, known, policy, may := i.want, i.from == table && i.ask.equal(a), s.policy, s.may()
	s.mu.Unlock()
	if known || a.all || a.typeURL == routing.RoutesURL {
		return func(i *interest) { i.asks(a) }
	}
	want := s.named(a, table, may, before)
	return func(i *interest) {
		i.asks(a)
		if s.policy == policy {
			i.want, i.from = want, table
		}
	}
}

// may returns which services the client may read; nil for all. The caller holds mu.
func (s *follower) may() func(service string) bool {
	if s.policy == nil {
		return nil
	}
	policy := s.policy
	return func(service string) bool { return policy.Allows(s.id, service) }
}

// revise has the client read what another policy allows.
func (s *follower) revise(policy Policy) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.policy == policy {
		return
	}
	s.policy, s.whole = policy, nil
	for i := range s.interests {
		s.interests[i].from = nil
	}
	s.feed.moved()
}

// wanted returns what the stream is to have of one type. The caller holds mu.
func (s *follower) wanted(table *routing.Table, i *interest) routing.Set {
	if i.from == table {
		return i.want
	}
	if s.whole != table {
		s.whole, s.part = table, s.feed.views.of(table, s.may())
	}
	switch i.from = table; {
	case i.typeURL == routing.RoutesURL && i.routes():
		i.want = s.part.Hosts
	case i.typeURL == routing.RoutesURL:
		i.want = routing.SetOf(nil)
	case !i.all:
		i.want = s.named(i.ask, table, s.may(), i.want)
	case i.typeURL == routing.ClusterURL:
		i.want = s.part.Clusters
	default:
		i.want = s.listeners
	}
	return i.want
}

// try sends a stream what is new of one type. The caller holds mu.
func (s *follower) try(table *routing.Table, i *interest) {
	now := time.Now()
	send := i.ready(now)
	if send == nil || !i.all && len(i.names) == 0 {
		return
	}
	waits, refused := false, len(i.refused)
	want, wait := s.wanted(table, i), func(*routing.Resource) bool { return false }
	if clusters := s.of(routing.ClusterURL); i.typeURL == routing.RoutesURL && clusters.all {
		late := !s.waits.IsZero() && now.Sub(s.waits) >= routesWait
		wait = func(host *routing.Resource) bool {
			missing := !late && !i.sent.Has(host) && slices.ContainsFunc(host.Clusters, clusters.lacks)
			waits = waits || missing
			return missing
		}
		if len(clusters.refused) > 0 {
			want = want.HoldBack(i.has, func(host *routing.Resource) bool { return slices.ContainsFunc(host.Clusters, clusters.rejects) })
		}
	}
	next, ok := i.next(want, wait)
	s.note(i, waits, now)
	switch {
	case !ok && len(i.refused) < refused:
		s.report(i)
	case !ok || now.Before(s.feed.priorsEnd()) && routing.ServiceCount(next.Version) < i.prior:
	default:
		i.send, i.more, i.pushed = nil, send, time.Time{}
		send(next)
	}
}

// note notes whether a route waits for a cluster, and has it looked at again in time.
func (s *follower) note(i *interest, waits bool, now time.Time) {
	switch {
	case i.typeURL != routing.RoutesURL || waits == !s.waits.IsZero():
	case waits:
		s.waits = now
		time.AfterFunc(routesWait, s.feed.late.Set)
	default:
		s.waits = time.Time{}
	}
}

// response is what a stream sends of one type.
type response struct {
	version string
	all     []*routing.Resource
	changed []*routing.Resource // of these, what the client does not have
	removed []string
	warming []string // clusters that the client has with other settings
}

// push notes that a response is about to be sent after which the client has next.
func (s *follower) push(typeURL string, next routing.Set) response {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.of(typeURL)
	r := response{version: next.Version, all: next.Resources}
	i.pushed = time.Now()
	r.changed, r.removed = i.push(next)
	r.changed = slices.DeleteFunc(r.changed, func(r *routing.Resource) bool { return r.Delta() == nil }) // the client came with it
	switch typeURL {
	case routing.ClusterURL:
		for _, c := range r.changed {
			if had := i.has.Find(c.Name); had != nil && had.Version != "" {
				r.warming = append(r.warming, c.Name)
			}
		}
		s.client.Acks.RecordClusterUpdates(r.warming, i.pushed)
	case routing.RoutesURL:
		var routes []*routing.Resource
		if i.routes() {
			routes = s.feed.joined.of(next, s.part).Resources
		}
		r.all, r.changed, r.removed = slices.Concat(routes, noRoutes(i.names)), slices.Concat(routes, noRoutes(i.absent)), nil
	}
	i.absent, i.prior = nil, 0
	s.report(i)
	return r
}

// awaited is the version of the last response of a type.
func (s *follower) awaited(typeURL string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(typeURL).sent.Version
}

// judge notes that the client has accepted or rejected the last response of a type. For a NACK
// it returns the version, and the names that it may be about.
func (s *follower) judge(typeURL string, rejected bool, reason string) (version string, names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.of(typeURL)
	version, i.pushed = i.sent.Version, time.Time{}
	if rejected {
		names, i.reason = i.refuse(s.grpc), reason
	} else {
		i.accept()
	}
	s.report(i)
	return version, names
}

// report notes in the ledger how far the client is with one type. The caller holds mu.
func (s *follower) report(i *interest) {
	refused := i.refuses()
	if len(refused) == 0 {
		i.reason = ""
	}
	s.client.Acks.SetTypeProgress(ledger.TypeProgress{
		Name: kinds[slices.Index(routed[:], i.typeURL)], Sent: i.sent.Version, Acked: i.has.Version, Refused: refused, Reason: i.reason,
	})
	s.feed.moved()
}
