package xds

import (
	"slices"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// configTypes lists the resource types that the configFeed distributes, in the order in which they are sent.
var routed = [...]string{routing.ClusterURL, routing.ListenerURL, routing.RoutesURL}

// configTypeNames holds the display names of configTypes, in the same order.
var kinds = [...]string{"clusters", "listeners", "routes"}

// configSubscriber holds one stream's subscriptions to clusters, listeners and routes, and its progress with each.
type follower struct {
	feed   *feed
	client *ledger.Account

	// The stream sets these fields before it registers with the feed.
	id   string // The client's ID for policy checks.
	grpc bool   // True for a proxyless gRPC client, which subscribes to each of its targets by name.

	mu        sync.Mutex  // Guards the fields below.
	policy    Policy      // If nil, the client may read every service.
	listeners routing.Set // The listeners requested in the node's metadata.
	interests [len(routed)]interest
	whole     *routing.Table
	part      *routing.Table // The part of fullTable that the client may read.
	waits     time.Time      // When a route started to wait for its cluster. Zero if no route is waiting.
}

func (s *follower) of(typeURL string) *interest {
	return &s.interests[slices.Index(routed[:], typeURL)]
}

// hasSubscribed reports whether the stream has ever subscribed to the resource type.
func (s *follower) follows(typeURL string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(typeURL).opened > 0
}

// resourcesByName returns the resources for a subscription that is not a wildcard. It reuses the resources in before,
// the previous result, because building clusters for 10,000 names takes a second.
func (s *follower) named(a ask, table *routing.Table, may func(service string) bool, before routing.Set) routing.Set {
	switch {
	case a.typeURL == routing.ClusterURL && s.grpc: // Every target gets a cluster, even if it has no endpoints.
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

// prepare builds the resources that a stream requests by name, which is slow, without holding mu. It returns a function
// that stores the result, and that must be called with mu held.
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

// accessCheck returns a function that reports whether the client may read a service, or nil if it may read all
// services. The caller must hold mu.
func (s *follower) may() func(service string) bool {
	if s.policy == nil {
		return nil
	}
	policy := s.policy
	return func(service string) bool { return policy.Allows(s.id, service) }
}

// setPolicy switches the subscriber to a new policy, and invalidates everything that was derived from the old policy.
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

// desiredResources returns the resources of one type that the client should have. The caller must hold mu.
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

// sendIfChanged sends the client what is new for one resource type, unless it has to wait. The caller must hold mu.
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

// trackRouteDelay records whether a route is waiting for its cluster, and schedules another attempt for when
// maxRouteDelay has passed.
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

// configResponse holds the content of a response with clusters, listeners or routes.
type response struct {
	version string
	all     []*routing.Resource
	changed []*routing.Resource // The resources in all that the client does not have.
	removed []string
	warming []string // Clusters that the client already has with different settings, and will have to warm again.
}

// buildResponse returns the response that brings the client to next, and records it as sent.
func (s *follower) push(typeURL string, next routing.Set) response {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.of(typeURL)
	r := response{version: next.Version, all: next.Resources}
	i.pushed = time.Now()
	r.changed, r.removed = i.push(next)
	// A resource without content is a version that the client connected with.
	r.changed = slices.DeleteFunc(r.changed, func(r *routing.Resource) bool { return r.Delta() == nil })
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

// lastSentVersion returns the version of the latest response of a type.
func (s *follower) awaited(typeURL string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.of(typeURL).sent.Version
}

// recordVerdict records the client's ACK or NACK of the latest response of a type. It returns the version of that
// response and, for a NACK, the names of the resources that may have caused it.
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

// updateLedger records the client's progress with one type in the ledger. The caller must hold mu.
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
