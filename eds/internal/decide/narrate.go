package decide

import (
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/eds/internal/override/zoneaware"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/slicediff"
)

// changeLogger logs the differences between consecutive Snapshots: which endpoints were added or removed and why, and
// when the guard keeps unresponsive endpoints in service. The Loop's goroutine owns it.
type narrator struct {
	logger *slog.Logger
	round  time.Duration // The time within which every endpoint is probed.

	// pendingGuards holds, by service, when to log a guard that has just become active. Probes are staggered, so the
	// number of silent endpoints is only known after a full round.
	guards map[string]time.Time

	// When each route conflict was logged, so that a flapping member is logged once an hour.
	conflicts map[route.Conflict]time.Time
}

const (
	conflictsEvery = time.Hour
	conflictsMost  = 20 // Limit per Snapshot.
)

// logChanges logs how next differs from prev. It returns when there will be more to log even if nothing changes, or
// zero if there is no such time.
func (n *narrator) narrate(at time.Time, before, now *registry.Snapshot) (due time.Time) {
	switch {
	case now.Settled && !before.Settled:
		n.logger.Info("gossip has settled", "members", len(now.Members), "services", len(now.Services))
	case !now.Settled:
		return time.Time{}
	}
	switch {
	case now.Isolated && !before.Isolated:
		n.logger.Error("no endpoint answers: this server may be partitioned; keeping all endpoints in service")
	case before.Isolated && !now.Isolated:
		n.logger.Info("endpoints answer again")
	}
	if now.Routes != before.Routes || !before.Settled {
		n.routes(at, now.Routes)
	}
	for _, s := range now.Services {
		was, _ := before.Find(s.Name)
		n.guard(at, was, s)
		n.endpoints(now, was, s)
		n.split(was.Split.Problem(), s)
		n.doubts(was, s)
	}
	for _, s := range before.Services {
		if _, ok := now.Find(s.Name); !ok {
			n.guard(at, s, registry.Service{Name: s.Name})
			n.endpoints(now, s, registry.Service{Name: s.Name})
		}
	}
	for _, then := range n.guards {
		due = sooner(due, then)
	}
	return due
}

// logRouteConflicts logs each rejected route claim, at most once per conflictLogInterval.
func (n *narrator) routes(at time.Time, t *route.Table) {
	maps.DeleteFunc(n.conflicts, func(_ route.Conflict, logged time.Time) bool { return at.Sub(logged) > conflictsEvery })
	logged := 0
	for _, c := range t.Conflicts {
		if _, known := n.conflicts[c]; known {
			continue
		}
		if n.conflicts[c] = at; logged < conflictsMost {
			n.logger.Warn("route not given to a service that claims it", "route", c.Route.String(), "service", c.Service, "reason", c.Reason, "settle", fmt.Sprintf("rollcall route set %s SERVICE", c.Route))
		}
		logged++
	}
	if logged > conflictsMost {
		n.logger.Warn("more routes not given to services that claim them: see rollcall routes", "routes", logged-conflictsMost)
	}
}

func (n *narrator) guard(at time.Time, was, now registry.Service) {
	alive, before := contradicted(now.Guard), contradicted(was.Guard)
	switch {
	case alive > 0 && before == 0:
		n.logger.Error("endpoints refuse or answer nothing, but their processes are alive: check for a firewall, a broken link, or a program that hangs; keeping them in service", "service", now.Name, "endpoints", alive, "of", len(now.Endpoints))
	case alive == 0 && before > 0:
		n.logger.Info("connections to endpoints and answers of their processes agree again", "service", now.Name)
	}
	switch {
	case !was.Guard.HoldsSilent() && now.Guard.HoldsSilent():
		n.guards[now.Name] = at.Add(n.round)
	case was.Guard.HoldsSilent() && !now.Guard.HoldsSilent():
		delete(n.guards, now.Name)
		n.logger.Info("guard released", "service", now.Name, "kept", was.Guard.Held-was.Guard.Contradicted)
	}
	if then, pending := n.guards[now.Name]; !pending || at.Before(then) {
		return
	}
	delete(n.guards, now.Name)
	logger := n.logger
	if !now.Guard.Until.IsZero() {
		logger = logger.With("until", now.Guard.Until)
	}
	logger.Error("guard active: most endpoints of the service stopped answering at once; keeping them in service",
		"service", now.Name, "kept", now.Guard.Held-now.Guard.Contradicted, "of", len(now.Endpoints), "release", "rollcall guards release "+now.Name)
}

// logSplit logs when a group of a traffic split stops getting its share, and when it gets it again.
func (n *narrator) split(was string, now registry.Service) {
	switch said := now.Split.Problem(); {
	case said == was:
	case said == "":
		n.logger.Info("requests are shared as the operator wants again", "service", now.Name)
	default:
		n.logger.Warn("requests are not shared as the operator wants", "service", now.Name, "reason", said)
	}
}

// logOutliers logs when a service gets its first outlier, and when it has none any more.
func (n *narrator) doubts(was, now registry.Service) {
	switch {
	case len(was.Doubts) == 0 && len(now.Doubts) > 0:
		first := now.Doubts[0]
		where := slog.Attr{}
		if first.Zone != (fleet.Locality{}) {
			where = slog.String("from_zone", zoneaware.NameOf(first.Zone))
		}
		n.logger.Warn("all requests to an endpoint fail while its health check passes: see rollcall status", "service", now.Name, "address", first.Addr, where)
	case len(was.Doubts) > 0 && len(now.Doubts) == 0:
		n.logger.Info("requests to healthy endpoints no longer fail", "service", now.Name)
	}
}

func contradicted(g *registry.Guard) int {
	if g == nil {
		return 0
	}
	return g.Contradicted
}

// logEndpoints logs the served endpoints that were added or removed between prev and next. next belongs to snap.
func (n *narrator) endpoints(snap *registry.Snapshot, was, now registry.Service) {
	if was.Same(now) {
		return
	}
	old, served := was.Served(), now.Served()
	empty := len(old) > 0 && len(served) == 0
	slicediff.Shared(old, served, func(a, b *registry.Endpoint) int { return a.Addr.Compare(b.Addr) }, func(a, b *registry.Endpoint) {
		switch {
		case a == nil:
			n.logger.Info("endpoint added", "service", now.Name, "address", b.Addr, idOf(b), "source", b.Source, "cause", now.Cause(b))
		case b == nil:
			state, cause := snap.CurrentState(now.Name, a)
			n.logger.Info("endpoint removed", "service", now.Name, "address", a.Addr, idOf(a), "state", state, "cause", cause)
		}
	})
	if empty {
		last := old[len(old)-1]
		if now.Last != nil {
			last = now.Last
		}
		_, cause := snap.CurrentState(now.Name, last)
		n.logger.Warn("service has no endpoint left", "service", now.Name, "last", last.Addr, "cause", cause)
	}
}

// idAttr returns the log attribute for the endpoint's member ID. A manual endpoint has none.
func idOf(e *registry.Endpoint) slog.Attr {
	if e.ID == uuid.Nil {
		return slog.Attr{} // Handlers skip an empty attribute.
	}
	return slog.Any("id", e.ID)
}
