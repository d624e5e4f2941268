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
func (a selection) includesRoutes() bool {
	return a.all || slices.Contains(a.names, routing.RoutesName)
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
// For routes, progress is tracked per virtual host.
type configSubscription struct {
	selection
	progress
	want       routing.Set    // The resources that the client should have.
	wantSource *routing.Table // The table that want was derived from. Nil if want must be recomputed.

	priorServices int    // Number of services in the version that the client connected with.
	nackReason    string // Reason for the latest NACK. Empty if nothing is currently rejected.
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
func (i *configSubscription) sender(now time.Time) func(routing.Set) {
	if i.send == nil && i.isOverdue(now) {
		return i.previousSend
	}
	return i.send
}

// isOverdue reports whether the previous response has gone unanswered for ackTimeout.
func (i *configSubscription) isOverdue(now time.Time) bool {
	return !i.sentAt.IsZero() && now.Sub(i.sentAt) >= ackTimeout
}

// setSelection replaces the set of subscribed resources.
func (i *configSubscription) setSelection(a selection) {
	if !i.selection.equal(a) {
		i.selection, i.wantSource = a, nil
	}
	if !i.all && i.typeURL != routing.RoutesURL {
		i.accepted, i.sent = i.accepted.Only(i.names), i.sent.Only(i.names)
	}
}

// setInitialVersions records the versions that a delta client connected with, by name.
func (i *configSubscription) setInitialVersions(versions map[string]string) {
	if i.typeURL == routing.RoutesURL {
		i.initialVersion = versions[routing.RoutesName]
		i.priorServices = routing.ServiceCount(i.initialVersion)
		return
	}
	i.accepted = routing.SetOfVersions(versions)
	i.sent, i.priorServices = i.accepted, routing.ServiceCount(i.accepted.Version)
}

// resend forces a response about names to a delta client, even if it already has them.
func (i *configSubscription) resend(names []string) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == routing.Wildcard })
	i.mustRespond = i.mustRespond || len(names) > 0
	if i.typeURL == routing.RoutesURL {
		i.missingRoutes = append(i.missingRoutes, names...)
		return
	}
	i.accepted = i.accepted.Invalidate(names)
}
