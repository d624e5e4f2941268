package commit

import (
	"context"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
)

// This file refuses the writes that would let callers use two copies of a database. An EDS server cannot close Envoy's
// connections, so a copy must have stopped before it loses its pin to another.

// copyDialTimeout is how long a copy has to accept a connection, before it counts as stopped or lost.
const copyDialTimeout = time.Second

// guardTCPServices makes each edit that concerns a TCP service fail if it is not allowed. It may dial a pinned address, so it
// must run before the transaction.
func (p *Pipeline) guardTCPServices(ctx context.Context, opts Options, current registry.OverrideState, edits []override.Edit) {
	for i, e := range edits {
		var check func(was, next override.Override) error
		switch e.Key.Kind() {
		case override.KindList:
			check = p.newPinGuard(ctx, opts, current.Snap, e.Key).check
		case override.KindSettings:
			check = p.checkProtocolChange
		case override.KindRoute:
			check = func(_, next override.Override) error { return checkRouteTargets(current.Snap, next) }
		default:
			continue
		}
		edits[i].Change = func(was override.Override, exists bool) (override.Override, error) {
			next, err := e.Change(was, exists)
			if err != nil {
				return next, err
			}
			return next, check(was, next)
		}
	}
}

// pinGuard checks a change to the manual list of one service.
type pinGuard struct {
	service   registry.Service
	knowledge registry.Knowledge
	keepsPin  bool // The request revokes all of the service's overrides.
	// The pinned copy is not a container, and accepts connections. Its registration, if it has one, can end before it does.
	isPinnedPortOpen bool
}

func (p *Pipeline) newPinGuard(ctx context.Context, opts Options, snap *registry.Snapshot, key override.Key) pinGuard {
	g := pinGuard{knowledge: snap.Knowledge, keepsPin: opts.KeepsLogin}
	g.service, _ = snap.Find(key.Service)
	if single := g.service.SingleCopy; single != nil && single.Pin.IsSet() && single.Pin.Container == "" {
		ctx, cancel := context.WithTimeout(ctx, copyDialTimeout)
		defer cancel()
		g.isPinnedPortOpen = p.AcceptsConnections(ctx, single.Pin.Addr)
	}
	return g
}

// check returns a problem if next must not replace the list was. The first row that matches applies:
//
//	The write                                         Result
//	is for a service with interchangeable copies      allowed
//	revokes all of the service's overrides            the pin stays
//	revokes the list                                  allowed
//	is not a permanent pin to one copy                refused
//	takes the pin from a copy that may be running     refused
//	is any other                                      allowed
func (g pinGuard) check(was, next override.Override) error {
	name := shellword.Quote(was.Service)
	from, to := registry.CopyPinOf(was, g.service.TCP), registry.CopyPinOf(next, g.service.TCP)
	switch {
	case g.service.SingleCopy == nil && !was.IsAutomaticPin():
		return nil
	case next.Revoked && g.keepsPin && from.IsSet():
		return override.ErrSkipped
	case next.Revoked:
		return nil
	case !to.IsSet():
		return problem.Conflictf("only one copy of %s may get connections, so its list must be a pin to exactly one "+
			"endpoint; if the copies are interchangeable, first run: rollcall set %s --protocol tcp-pool", was.Service, name)
	case next.IsTemporary():
		return problem.Conflictf("the pin of %s cannot expire, because it says which copy has the data: "+
			"leave out the expiry", was.Service)
	case next.Endpoints[0].Probe:
		return problem.Conflictf("the pin of %s cannot have a probe, which is an HTTP request: leave it out", was.Service)
	case !g.knowledge.MayServe():
		return problem.Unavailablef("this EDS server does not know yet which copies of %s are running: try again", was.Service)
	}
	if running := g.findDisplacedCopy(from, to); running != "" {
		return problem.Conflictf("the copy %s of %s is still running, and any connections that it has would go on writing to it: "+
			"stop it first", running, was.Service)
	}
	return nil
}

// findDisplacedCopy returns the name of a running copy that may have connections, and that the pin to would leave out. It
// returns "" if there is none. If the pin from is unset or in doubt, any copy may have connections.
func (g pinGuard) findDisplacedCopy(from, to registry.CopyPin) string {
	if g.isPinnedPortOpen && from.Addr != to.Addr {
		return from.Name()
	}
	for _, ep := range g.service.RunningCopies() {
		mayHaveConnections := !from.IsSet() || g.service.HasPinInDoubt() || from.Selects(ep)
		// A registrar outlives its application, and then reports it as unhealthy.
		wasDialed := from.Selects(ep) && from.Container == ""
		isOnlyRegistered := wasDialed && slices.Contains(statesOfStoppedApplication, ep.State)
		if mayHaveConnections && !isOnlyRegistered && !to.Selects(ep) {
			return ep.CopyName()
		}
	}
	return ""
}

var statesOfStoppedApplication = []string{registry.StateUnhealthy, registry.StateRefusing, registry.StateDraining}

// checkProtocolChange refuses a TCP protocol while a 0.10.0 server runs, because that server would reject all of the service's
// settings, and so balance its connections.
func (p *Pipeline) checkProtocolChange(was, next override.Override) error {
	if !fleet.IsTCP(next.Protocol) || next.Protocol == was.Protocol {
		return nil
	}
	for _, server := range p.Peers.Servers() {
		if server.RunsLastRelease() {
			return problem.BadRequestf("%s cannot get the protocol %s yet, because the EDS server at %s runs 0.10.0 and "+
				"rejects it: upgrade that server first", was.Service, next.Protocol, server.Address)
		}
	}
	return nil
}

func checkRouteTargets(snap *registry.Snapshot, route override.Override) error {
	for _, target := range route.To {
		if svc, _ := snap.Find(target.Service); fleet.IsTCP(svc.Protocol) && !route.Revoked {
			return problem.Conflictf("a route cannot lead to %s, because it has the protocol %s and takes no HTTP requests",
				svc.Name, svc.Protocol)
		}
	}
	return nil
}
