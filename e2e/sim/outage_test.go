package sim

import (
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// This file holds the product's promises about overrides that are left in place.

var outagesAreExplained = &invariant{"In a settled fleet, a service with a healthy endpoint answers every request, " +
	"unless a problem names the cause: an operator's override, or a rollback that had a healthy target when it happened."}

// outageCause is something that may rightly fail the requests of a service that has a healthy endpoint.
type outageCause struct {
	name  string
	words []string // A problem names the cause if its kind or its text has one of these.
}

var (
	causedByDrain    = &outageCause{"a drain", []string{"drained"}}
	causedByPin      = &outageCause{"a pin", []string{"pinned", "the pin", "pin of"}}
	causedBySplit    = &outageCause{"a split", []string{"split"}}
	causedByRollback = &outageCause{"a rollback", []string{"rolled back", "rollback"}}
)

func (c *outageCause) isNamedBy(p client.Seen) bool {
	return slices.ContainsFunc(c.words, func(word string) bool { return p.Kind == word || strings.Contains(p.Text, word) })
}

// failsRequests reports whether an Envoy answers some or all requests for a service with 503.
func (e *envoy) failsRequests(service string) bool {
	return e.drops[service] || len(e.clusters[service].healthy()) == 0
}

// findUnexplainedOutage is called while the fleet converges, with the values of the operator's records.
func (w *world) findUnexplainedOutage(service string, values map[*record]string) *violation {
	healthy := w.healthyApps(service)
	failing := filter(w.envoys, func(e *envoy) bool { return e.failsRequests(service) })
	if len(healthy) == 0 || len(failing) == 0 {
		return nil
	}
	unexplained := func(format string, args ...any) *violation {
		symptom := fmt.Sprintf("%s fails requests for %s although %s is healthy, ", failing[0], service, healthy[0])
		return &violation{invariant: outagesAreExplained, envoy: failing[0], text: symptom + fmt.Sprintf(format, args...)}
	}
	c := w.canaryIn(values, service)
	if c != nil && c.progress.isBack() && c.progress.isAutomatic() && !c.rollbackHadTarget {
		return unexplained("because %s was rolled back while no other endpoint was healthy", c)
	}
	causes := w.causesOfOutage(service, values)
	if len(causes) == 0 {
		v := unexplained("and no override orders that")
		// An application that uses HTTP depends on less than a member does, so its absence is the harder one to explain.
		v.app = healthy[max(0, slices.IndexFunc(healthy, func(a *app) bool { return a.kind.usesHTTP() }))]
		return v
	}
	for _, s := range w.servers {
		var verdict client.Verdict
		err := w.ask(s, "/verdict", &verdict)
		problems := filter(verdict.Problems, func(p client.Seen) bool { return p.Service == service })
		isNamed := func(cause *outageCause) bool { return slices.ContainsFunc(problems, cause.isNamedBy) }
		if !slices.ContainsFunc(causes, isNamed) {
			return unexplained("and no problem at %s names %s as the cause: %s %+v",
				s.machine.name, causes[0].name, outcome(err), problems)
		}
	}
	return nil
}

// causesOfOutage returns the overrides because of which a service's requests may fail.
func (w *world) causesOfOutage(service string, values map[*record]string) (causes []*outageCause) {
	candidates := w.candidates(service, values)
	c := w.canaryIn(values, service)
	pinned, isPinned := w.pinIn(values, service)
	switch {
	case isPinned && !slices.ContainsFunc(candidates, func(a *app) bool { return a.fullName() == pinned }):
		causes = append(causes, causedByPin)
	case len(candidates) == 0:
	case c == nil || !c.failsRequests(candidates):
		return nil
	case c.progress.isBack():
		causes = append(causes, causedByRollback)
	default:
		causes = append(causes, causedBySplit)
	}
	if len(candidates) < len(w.healthyApps(service)) {
		causes = append(causes, causedByDrain)
	}
	return causes
}

var rollbacksHold = &invariant{"A rolled-back group gets no request until its split is replaced, is removed or expires."}

// rolledBackCanary returns the ramp that was rolled back before this round, unless it may have been replaced or lost.
func (w *world) rolledBackCanary() *canary {
	c, r := w.settledCanary(), w.operator.split
	if c == nil || !c.isRolledBack || !slices.Equal(r.possible, []string{r.settled}) {
		return nil
	}
	return c
}

// checkRollback is called when an application receives a request for its service.
func (w *world) checkRollback(c *call, receiver *app) {
	ramp := w.rolledBackCanary()
	if ramp == nil || c.service != splitService {
		return
	}
	w.count("requests after a rollback")
	// Until rollcall notices that a port has changed hands, requests for its previous owner reach the new one.
	hasTakenOverPort := !receiver.startedAt.Before(w.round.beganAt) && slices.ContainsFunc(w.apps, func(a *app) bool {
		return a.target() == c.target && !ramp.isInGroup(a)
	})
	if ramp.isInGroup(receiver) && !hasTakenOverPort {
		w.report(violation{
			invariant: rollbacksHold, envoy: c.envoy, app: receiver,
			text: fmt.Sprintf("%s has sent a request to %s, although %s was rolled back", c.envoy, receiver, ramp),
		})
	}
}

var rampsFinish = &invariant{"A ramp finishes once it has had 100% for ten minutes with no other endpoint registered."}

// rampShouldHaveFinished is called when a ramp's version has served alone for finishTime.
func (w *world) rampShouldHaveFinished(c *canary) {
	if err := w.readProgress(c); err != nil || !c.progress.Finished {
		w.report(violation{invariant: rampsFinish, text: fmt.Sprintf("%s is at %+v: %s", c, c.progress, outcome(err))})
		return
	}
	w.count("ramps that finished")
}

// findSilentEscape is called when the fleet has converged. A container that gets requests because it was renamed in this
// round must be reported (docs/alerts.md). Later, the servers may have restarted and forgotten its former name.
func (w *world) findSilentEscape() *violation {
	for _, escaped := range w.round.escaped {
		if !w.envoys[0].routesTo(escaped.service, escaped.app.addr) {
			continue
		}
		var verdict client.Verdict
		err := w.ask(w.servers[0], "/verdict", &verdict)
		if !slices.ContainsFunc(verdict.Problems, func(p client.Seen) bool { return p.Kind == "drain_missed" }) {
			return &violation{
				invariant: statusIsTrue, app: escaped.app,
				text: fmt.Sprintf("no problem says that %s has escaped its drain as %s: %s",
					escaped.app, escaped.fullName(), outcome(err)),
			}
		}
	}
	return nil
}

// followsFromOverrides reports whether a problem is the right answer to what the operator has left behind.
func (w *world) followsFromOverrides(p client.Seen, values map[*record]string) bool {
	c := w.canaryIn(values, p.Service)
	switch p.Kind {
	case "empty":
		return len(w.causesOfOutage(p.Service, values)) > 0
	case "split":
		return c != nil && c.missingShare(w.candidates(p.Service, values)) > 0
	case "ramp": // It was rolled back or paused, or waits for a target.
		return c != nil && c.isRamp
	case "pin":
		return slices.Contains(w.causesOfOutage(p.Service, values), causedByPin)
	case "drain":
		return !slices.ContainsFunc(services, func(service string) bool { return !w.envoys[0].failsRequests(service) })
	case "drain_missed":
		return w.hasOutdatedName()
	case "version", "machine":
		return w.hasAbandonedApps
	default:
		return false
	}
}

// settleCanary records a rollback on which the fleet has converged, and counts the outages that were explained.
func (w *world) settleCanary(values map[*record]string) {
	if c := w.canaryIn(values, splitService); c != nil && c.progress.isBack() && !c.isRolledBack {
		c.isRolledBack = true
		w.count("ramps that were " + c.describeState())
	}
	for _, service := range services {
		isFailing := slices.ContainsFunc(w.envoys, func(e *envoy) bool { return e.failsRequests(service) })
		if causes := w.causesOfOutage(service, values); isFailing && len(causes) > 0 {
			w.count("rounds that ended in an outage by " + causes[0].name)
		}
	}
}
