package xds

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// selection describes which resources of one type a stream subscribes to.
type selection struct {
	typeURL string
	all     bool     // True for a wildcard subscription.
	names   []string // The explicitly subscribed names, sorted.
}

func (a selection) equal(b selection) bool {
	return a.typeURL == b.typeURL && a.all == b.all && slices.Equal(a.names, b.names)
}

// includesRoutes reports whether the selection includes the only RouteConfiguration that contains routes.
func (sel selection) includesRoutes() bool {
	return sel.all || slices.Contains(sel.names, routing.RoutesName)
}

// emptyRouteConfigs returns an empty RouteConfiguration for each name other than routing.RoutesName. Without one, a
// listener would wait for its routes until it times out. Over delta xDS, it would wait forever if told that the routes
// do not exist.
func emptyRouteConfigs(names []string) (list []*routing.Resource) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name != routing.RoutesName && name != "" {
			list = append(list, routing.EmptyRoutes(name))
		}
	}
	return list
}

// configSubscription holds a stream's subscription to clusters, listeners or routes, and the client's progress with it.
// For routes, progress is tracked per virtual host. go-control-plane opens a watch after each request, and each watch
// can send one response.
type configSubscription struct {
	selection
	progress
	want       routing.Set    // The resources that the client should have.
	wantSource *routing.Table // The table that want was derived from. Nil if want must be recomputed.

	priorServices int    // Number of services in the version that the client connected with.
	exceedsKnown  bool   // True while a response is withheld because it has fewer services than that.
	nackReason    string // Reason for the latest NACK. Empty if nothing is currently rejected.
	// For routes, the services whose prior endpoints hold back a virtual host. It may have duplicates.
	awaitedServices []string
	// For delta, newly subscribed route names that the client awaits and that may not exist.
	missingRoutes []string
	send          func(routing.Set) // Callback of the open watch. Nil once it has been called, or if no watch is open.
	// Callback of the previous watch, kept in case the client never answers. It may be nil.
	previousSend func(routing.Set)
	sentAt       time.Time // When the unanswered response was sent. Zero if there is none.
	watchCount   int       // Number of watches opened so far.
}

// ackTimeout is how long the next change waits for an ACK or NACK of the previous response. The answer may never
// arrive: if a response removes one cluster and Envoy 1.40.0 rejects another, Envoy answers only with its next request.
const ackTimeout = 2 * time.Second

// sender returns the function that sends the client a response now, or nil if the client must first answer the previous
// response.
func (sub *configSubscription) sender(now time.Time) func(routing.Set) {
	if sub.send == nil && sub.isOverdue(now) {
		return sub.previousSend
	}
	return sub.send
}

// isOverdue reports whether the previous response has gone unanswered for ackTimeout.
func (sub *configSubscription) isOverdue(now time.Time) bool {
	return !sub.sentAt.IsZero() && now.Sub(sub.sentAt) >= ackTimeout
}

// setSelection replaces the set of subscribed resources.
func (sub *configSubscription) setSelection(sel selection) {
	if !sub.selection.equal(sel) {
		sub.selection, sub.wantSource = sel, nil
	}
	if !sub.all && sub.typeURL != routing.RoutesURL {
		sub.accepted, sub.sent = sub.accepted.Only(sub.names), sub.sent.Only(sub.names)
	}
}

// setInitialVersions records the versions that a delta client connected with, by name.
func (sub *configSubscription) setInitialVersions(versions map[string]string) {
	if sub.typeURL == routing.RoutesURL {
		sub.initialVersion = versions[routing.RoutesName]
		sub.priorServices = routing.ServiceCount(sub.initialVersion)
		return
	}
	sub.accepted = routing.SetOfVersions(versions)
	sub.sent, sub.priorServices = sub.accepted, routing.ServiceCount(sub.accepted.Version)
}

// resend forces a response about names to a delta client, even if it already has them.
func (sub *configSubscription) resend(names []string) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == routing.Wildcard })
	sub.mustRespond = sub.mustRespond || len(names) > 0
	if sub.typeURL == routing.RoutesURL {
		sub.missingRoutes = append(sub.missingRoutes, names...)
		return
	}
	sub.accepted = sub.accepted.Invalidate(names)
}
