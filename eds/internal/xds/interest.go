package xds

import (
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// ask is what a stream asks for of one type.
type ask struct {
	typeURL string
	all     bool     // wildcard
	names   []string // that it asks for besides, sorted
}

func (a ask) equal(b ask) bool {
	return a.typeURL == b.typeURL && a.all == b.all && slices.Equal(a.names, b.names)
}

// routes reports whether the only RouteConfiguration with routes is asked for.
func (a ask) routes() bool { return a.all || slices.Contains(a.names, routing.RoutesName) }

// noRoutes returns an empty RouteConfiguration for each of names that is not that one's. A listener
// waits for its routes until its time is over, and over delta for good if it hears that there are none.
func noRoutes(names []string) (list []*routing.Resource) {
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if name != routing.RoutesName && name != "" {
			list = append(list, routing.EmptyRoutes(name))
		}
	}
	return list
}

// interest is what a stream asks for of one type, and what it has. Of routes it has virtual hosts.
type interest struct {
	ask
	progress
	want routing.Set    // what it asks for
	from *routing.Table // that want was made of; nil if it has to be made

	prior  int               // for how many services that stands which the client came with
	reason string            // of the last NACK; "" if nothing is rejected
	absent []string          // delta: names of routes that do not exist, and for which it waits
	send   func(routing.Set) // of the open watch; nil once called, or without one
	more   func(routing.Set) // of the last watch, for a client that does not answer; nil without one
	pushed time.Time         // when the response was sent that the client has not answered; zero if there is none
	opened int               // counts watches
}

// answerWait is for how long the next change waits for an answer to the last response. One may never
// come: where Envoy 1.40.0 removes one cluster and rejects another, it answers with its next request.
const answerWait = 2 * time.Second

// ready returns how to send the client a response now; nil if it has to answer the last one first.
func (i *interest) ready(now time.Time) func(routing.Set) {
	if i.send == nil && i.unanswered(now) {
		return i.more
	}
	return i.send
}

// unanswered reports whether the client has had the time to answer the last response, and has not.
func (i *interest) unanswered(now time.Time) bool {
	return !i.pushed.IsZero() && now.Sub(i.pushed) >= answerWait
}

// asks notes what a stream asks for from here on.
func (i *interest) asks(a ask) {
	if !i.ask.equal(a) {
		i.ask, i.from = a, nil
	}
	if !i.all && i.typeURL != routing.RoutesURL {
		i.has, i.sent = i.has.Only(i.names), i.sent.Only(i.names)
	}
}

// connect notes the versions that a client came with over delta, by name.
func (i *interest) connect(versions map[string]string) {
	if i.typeURL == routing.RoutesURL {
		i.came = versions[routing.RoutesName]
		i.prior = routing.ServiceCount(i.came)
		return
	}
	i.has = routing.SetOfVersions(versions)
	i.sent, i.prior = i.has, routing.ServiceCount(i.has.Version)
}

// resend has a delta client answered about names, whatever it has.
func (i *interest) resend(names []string) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == routing.Wildcard })
	i.due = i.due || len(names) > 0
	if i.typeURL == routing.RoutesURL {
		i.absent = append(i.absent, names...)
		return
	}
	i.has = i.has.Invalidate(names)
}
