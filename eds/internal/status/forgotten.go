package status

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// maxEmptyServices limits EmptyServices. The service that has been empty for longest is dropped first.
const maxEmptyServices = 1000

// EmptyServices remembers, by name, the services that have had endpoints and now have none in service. A Snapshot
// drops such a service after an hour, although its callers still get errors. The map is never modified.
type EmptyServices map[string]observed.EmptyService

// Observe returns the empty services after a change from one Snapshot to the next. Both must be ready, except that the
// first Snapshot after a start is compared with an empty one.
func (old EmptyServices) Observe(now time.Time, was, current *registry.Snapshot) EmptyServices {
	next := old
	isCopy := false                                     // The map is copied before the first change, because readers may still hold it.
	set := func(name string, e observed.EmptyService) { // The zero value removes the service.
		prev := next[name]
		if prev.Since.Equal(e.Since) && prev.RetirableSince.Equal(e.RetirableSince) && prev.HasFailed == e.HasFailed {
			return
		}
		if !isCopy {
			next = make(EmptyServices, len(old)+1)
			isCopy = true
			maps.Copy(next, old)
		}
		next[name] = e
		if e.Since.IsZero() {
			delete(next, name)
		}
	}
	registry.ForEachChange(was.Services, current.Services, func(before, svc *registry.Service) {
		switch {
		case isServing(svc):
			set(svc.Name, observed.EmptyService{})
		case svc != nil && svc.Last != nil:
			set(svc.Name, observed.EmptyService{
				Since: svc.OutSince, RetirableSince: retirableSince(svc), HasFailed: !svc.HasShutDown(),
			})
		case isServing(before): // Its endpoints have disappeared at once, as when an operator removes their list.
			set(before.Name, observed.EmptyService{Since: now, RetirableSince: now})
		}
	})
	if excess := len(next) - maxEmptyServices; excess > 0 {
		oldestFirst := slices.SortedFunc(maps.Keys(next), func(a, b string) int { return next[a].Since.Compare(next[b].Since) })
		for _, name := range oldestFirst[:excess] {
			set(name, observed.EmptyService{})
		}
	}
	return next
}

// isServing reports whether svc, which may be nil, has an endpoint in service.
func isServing(svc *registry.Service) bool {
	return svc != nil && slices.ContainsFunc(svc.Endpoints, func(e *registry.Endpoint) bool { return e.Served })
}

// checkForgottenServices reports the services that the Snapshot no longer lists, but that a client or a route still
// asks for by name. An Envoy for calls does not say which services its callers use, so any that has failed may be needed.
func (s *statusBuilder) checkForgottenServices(in Input, subscribers map[string]subscriberCount) {
	hasCalls := slices.ContainsFunc(in.Envoys, func(e ledger.Envoy) bool { return e.Node == calls.NodeID })
	for _, name := range slices.Sorted(maps.Keys(in.EmptyServices)) {
		if _, known := in.Snapshot.Find(name); known {
			continue
		}
		// AskedOnly is only for services that have never had a member.
		s.AskedOnly = slices.DeleteFunc(s.AskedOnly, func(asked string) bool { return asked == name })
		e := in.EmptyServices[name]
		if in.Dismissed.Covers(string(finding.KindEmpty), name, "", e.RetirableSince) {
			continue
		}
		f := client.Finding{
			Service: name,
			Since:   e.Since,
			Symptom: fmt.Sprintf("%s: no endpoint in service for %s", name, roundDuration(in.Now.Sub(e.Since))),
			Command: "rollcall history " + shellQuote(name),
			Dismiss: client.Subject{Kind: string(finding.KindEmpty), Service: name},
		}
		switch clients := subscribers[name].byName; {
		case clients > 0:
			f = s.withSubscribers(f, clients)
		case len(in.Envoys) > 0 && isRouteTarget(in.Overrides, name):
			f.Advice = "a route leads to it"
		case hasCalls && e.HasFailed:
			f.Advice = "it did not shut down normally, and applications may still call it"
		default:
			continue
		}
		s.addProblem(finding.KindEmpty, f)
	}
}
