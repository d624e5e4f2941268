package xds

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// Routes reflect what the endpoints that this server knows declare. The endpoints that a client connected with may be
// others, and may have declared "internal" or a login. So a client that reconnects gets a changed route only once it has
// accepted this server's endpoints of the route's services. Only package resources decides when those are sent.
//
// The reverse holds for endpoints that are restricted now, because the client's old routes may be open. Those endpoints
// follow their closed routes (see resources/routesfirst.go).

// priorEndpoints tracks which of the endpoints that a client connected with it may still use.
type priorEndpoints struct {
	hasConfig bool // The client connected with clusters, listeners or routes.
	isListed  bool // The client has sent its first request for endpoints, which lists its services.
	// The listed services whose endpoints it has neither replaced nor dropped. Other streams may share the slice.
	services resources.Names
	watcher  *resources.Watcher // The stream's watcher. Nil until isListed.
	// When routes stop waiting for a client that is slow to list or accept its endpoints. Zero if none has had to wait.
	waitEnd time.Time
}

// oldRoutes tracks whether a client may still use the routes that it connected with. Its methods take no lock, because the
// cache calls them.
type oldRoutes struct {
	areUnknown atomic.Bool // The client has stated a version of its routes, which has been neither matched nor replaced.
	// Until this time, a client that connected with clusters may be about to state one. It may be nil.
	expectedBy atomic.Pointer[time.Time]
}

func (r *oldRoutes) mayBeInUse() bool {
	expectedBy := r.expectedBy.Load()
	return (expectedBy != nil && time.Now().Before(*expectedBy)) || r.areUnknown.Load()
}

func (r *oldRoutes) end() {
	r.areUnknown.Store(false)
	r.expectedBy.Store(nil)
}

// noteFirstRequest records what the client connected with, for one type. The caller must hold mu.
func (s *configSubscriber) noteFirstRequest(sub *configSubscription) {
	hasVersion := sub.initialVersion != "" || len(sub.accepted.Resources) > 0
	s.prior.hasConfig = s.prior.hasConfig || hasVersion
	switch {
	case sub.typeURL == routing.RoutesURL:
		s.oldRoutes.areUnknown.Store(hasVersion)
		s.oldRoutes.expectedBy.Store(nil)
	case hasVersion && s.subscriptionFor(routing.RoutesURL).watchCount == 0:
		s.oldRoutes.expectedBy.Store(new(time.Now().Add(maxRouteDelay)))
	}
}

// sendsRoutesFirst reports whether the endpoints of a service wait for its closed routes, which must then not wait in turn.
// The caller must hold mu.
func (s *configSubscriber) sendsRoutesFirst(table *routing.Table, service string) bool {
	return s.prior.isListed && table.IsClosed(service) && slices.Contains(s.prior.watcher.Withholding().AfterRoutes, service)
}

// isAggregated reports whether the stream can carry both routes and endpoints. Separate streams cannot be ordered,
// because they may lead to different servers.
func (s *configSubscriber) isAggregated() bool {
	return s.client.Transport == ledger.TransportADS || s.client.Transport == ledger.TransportDeltaADS
}

// setPriorEndpoints records the services whose endpoints the client connected with. The ledger must already have the
// client's subscriptions to them.
func (s *configSubscriber) setPriorEndpoints(watcher *resources.Watcher, services resources.Names) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.prior = priorEndpoints{isListed: true, services: services, watcher: watcher}
	s.servicesAtConnect = services
	s.feed.noteProgress()
	s.feed.offer(s)
}

// forgetReplacedEndpoints removes the services whose prior endpoints are gone. The client may accept endpoints before the
// feed has built their routes, so a service stays until the table has caught up. The caller must hold mu, and must load
// the table afterwards.
func (s *configSubscriber) forgetReplacedEndpoints() {
	s.prior.services = s.prior.services.Without(func(service string) bool {
		if s.client.Acks.HasYetToAccept(service) {
			return false
		}
		s.feed.isTableAwaited.Store(true) // This comes first, so that run cannot catch up unnoticed.
		return s.feed.hasNewestRoutes() && s.feed.hasNewestCluster(service)
	})
}

// mustAwaitEndpoints reports whether a change must wait, because the client may still use prior endpoints of the service.
// The first row that matches applies:
//
//	The client                                 may have prior endpoints of   The wait ends
//	has requested endpoints                    those in s.prior.services     maxRouteDelay after PriorsEnd
//	connected with nothing, or without ADS     no service
//	has clusters that this server knows        all but the placeholders      maxRouteDelay after PriorsEnd
//	has not said what it has                   any service                   after maxRouteDelay, or at PriorsEnd if that is sooner
//
// Envoy may request its routes before its endpoints, and a client without such clusters never requests any. The caller
// must hold mu.
func (s *configSubscriber) mustAwaitEndpoints(service string, now time.Time) bool {
	var mayHavePrior bool
	switch clusters := s.subscriptionFor(routing.ClusterURL); {
	case s.prior.isListed:
		mayHavePrior = s.prior.services.Has(service)
	case !s.prior.hasConfig || !s.isAggregated():
		return false
	case clusters.watchCount > 0 && clusters.initialVersion == "":
		had := clusters.accepted.Find(service)
		mayHavePrior = had != nil && !routing.IsPlaceholder(had)
	default:
		return s.feed.honoursPriors(now) && s.isWithinRouteDelay(now)
	}
	return mayHavePrior && (s.feed.honoursPriors(now) || s.isWithinRouteDelay(now))
}

// isWithinRouteDelay reports whether less than maxRouteDelay has passed since its first call. The time does not count from
// the end of the priors, because a server may settle, and a client may connect, long after that.
func (s *configSubscriber) isWithinRouteDelay(now time.Time) bool {
	if s.prior.waitEnd.IsZero() {
		s.prior.waitEnd = now.Add(maxRouteDelay)
		time.AfterFunc(maxRouteDelay, s.feed.routeDelayOver.Set)
	}
	return now.Before(s.prior.waitEnd)
}

// missingServices returns the services that this server has yet to find the client's endpoints of. Without delta, one count
// covers all services, so the best guess is those without any known endpoint. The caller must hold mu.
func (s *configSubscriber) missingServices(table *routing.Table) []string {
	if !s.prior.isListed || !s.client.Acks.IsWithheld() {
		return nil
	}
	if s.client.Transport == ledger.TransportDeltaADS {
		return s.prior.watcher.Withholding().Missing
	}
	unknown := s.prior.services.Without(func(service string) bool {
		cluster := table.Clusters.Find(service)
		return cluster != nil && !routing.IsPlaceholder(cluster)
	})
	if len(unknown) > 0 {
		return unknown.Strings()
	}
	return s.prior.services.Strings()
}

// reportWithheld records in the ledger what this server waits for before it sends the client changed routes. The caller
// must hold mu.
func (s *configSubscriber) reportWithheld(table *routing.Table) {
	var awaited string
	missing := s.missingServices(table)
	switch {
	case len(missing) > 0 && s.subscriptionFor(routing.RoutesURL).includesRoutes():
		services := sanitize.Clean(strings.Join(sanitize.ShortList(missing), ", "))
		awaited = "all endpoints of " + services
		s.feed.logWithheld(routing.RoutesURL, "services", services)
	case slices.ContainsFunc(s.subscriptions[:], func(sub configSubscription) bool { return sub.exceedsKnown }):
		awaited = "as many services and routes as the Envoy has"
	}
	reason := ""
	if awaited != "" {
		reason = fmt.Sprintf("it has just started, and withholds changed routes and settings until it has found %s, or until %s",
			awaited, s.feed.priorsEnd().UTC().Format("15:04:05 MST"))
	}
	if s.client.SetRoutesWithheld(reason) {
		s.feed.onProgress()
	}
}
