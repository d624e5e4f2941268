package consulapi

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	reapInterval = 10 * time.Second
	minReapDelay = time.Minute // The minimum of DeregisterCriticalServiceAfter, as in Consul.
	// Also applies to services without that setting, which Consul would keep forever.
	maxReapDelay = 3 * 24 * time.Hour
)

// Run deregisters services that have been down for longer than their DeregisterCriticalServiceAfter, until ctx is done.
// Consul calls this reaping.
func (a *Agent) Run(ctx context.Context) {
	tick := time.NewTicker(reapInterval)
	defer tick.Stop()
	down := make(map[probe.Key]time.Time)
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			down = a.reap(now, down)
		}
	}
}

// reap deregisters the services that have been down for too long. It takes and returns the time since which each
// endpoint has been down.
func (a *Agent) reap(now time.Time, prevDownSince map[probe.Key]time.Time) map[probe.Key]time.Time {
	snap, downSince := a.opts.Snapshot(), make(map[probe.Key]time.Time)
	for _, s := range snap.Services {
		for ep := range s.Each() {
			key := probe.Key{ID: ep.ID, Addr: ep.Addr}
			rec, failing := a.reapable(snap, ep, key)
			if !failing {
				continue
			}
			wentDown, known := prevDownSince[key]
			if !known {
				wentDown = now
			}
			if downSince[key] = wentDown; now.Sub(wentDown) >= rec.reapDelay() {
				a.remove(s.Name, rec.Service.ID, key, now.Sub(wentDown))
			}
		}
	}
	return downSince
}

// reapable returns an endpoint's record, and whether this server should count the endpoint as down. That requires it to
// be out of service because of a failed check, and no other live server to be responsible for its registration.
func (a *Agent) reapable(snap *registry.Snapshot, ep *registry.Endpoint, key probe.Key) (rec record, ok bool) {
	switch ep.State {
	case registry.StateDead, registry.StateRefusing, registry.StateUnhealthy, registry.StateHanging, registry.StateSilent:
		// These are the states that a failed check leads to.
	default:
		return rec, false
	}
	if ep.Served {
		return rec, false
	}
	reg, _, known := a.opts.Store.Find(a.opts.Store.Name(key))
	// The server that last wrote the registration is responsible for it, as long as that server is alive.
	if other, exists := snap.Member(reg.Stamp.Server); !known ||
		exists && other.ID != a.opts.Self && other.Liveness == fleet.Alive {
		return rec, false
	}
	rec, err := recordOf(reg)
	return rec, err == nil && rec.Maintenance == nil
}

func (a *Agent) remove(service, id string, key probe.Key, downFor time.Duration) {
	// The empty actor has the rights of an operator, who may deregister anything.
	if _, _, err := a.opts.Store.Deregister(service, key.Addr, ""); err != nil {
		return // The next pass retries.
	}
	a.opts.Store.MarkLeft(key)
	a.opts.Logger.Info("service deregistered: it was out of service for as long as its checks allow",
		"service", service, "address", key.Addr, "consul", id, "after", downFor.Round(time.Second))
}

// endpointOf returns the endpoint of a registration, or nil if the registry does not know it yet.
func endpointOf(snap *registry.Snapshot, service string, reg regstore.Registration) *registry.Endpoint {
	s, _ := snap.Find(service)
	for ep := range s.Each() {
		if ep.ID == reg.ID && ep.Addr == reg.Addr {
			return ep
		}
	}
	return nil
}
