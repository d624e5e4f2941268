package consulapi

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	reapInterval = 10 * time.Second
	minReapDelay = time.Minute // The minimum of DeregisterCriticalServiceAfter, as in Consul.
	// maxReapDelay also applies to services without that setting, and to unreachable machines. Consul forgets a failed
	// node after the same time.
	maxReapDelay = 3 * 24 * time.Hour
)

// downtime says since when an endpoint has been out of service.
type downtime struct {
	since time.Time
	// Since when the endpoint has been out of service while its machine kept responding. A Consul agent runs its checks
	// locally, so a network fault never makes them critical. Only this time counts towards
	// DeregisterCriticalServiceAfter.
	failingSince time.Time
}

// reap deregisters the services that have been down for too long, which Consul calls reaping. It takes and returns the
// downtime of each endpoint.
func (a *Agent) reap(now time.Time, prev map[probe.Key]downtime) map[probe.Key]downtime {
	// The Snapshot may be newer than the knowledge that covers the last interval, so both must permit a judgement.
	recent := a.opts.KnowledgeSince(now.Add(-reapInterval))
	snap := a.opts.Snapshot()
	cannotJudge := !recent.MayConcludeDeath() || !snap.Knowledge.MayConcludeDeath()
	next := make(map[probe.Key]downtime)
	for _, s := range snap.Services {
		for ep := range s.Each() {
			key := ep.Key()
			reg, rec, isDown := a.reapable(ep)
			if !isDown {
				continue
			}
			down, known := prev[key]
			if !known {
				down = downtime{since: now, failingSince: now}
			}
			evidence := a.opts.Evidence(key)
			probeTimesOut := evidence.TimedOut || evidence.Verdict == probe.Silent
			mayBeCutOff := probeTimesOut || ep.State == registry.StateSilent || reg.State == regstore.Lost
			if cannotJudge || mayBeCutOff {
				down.failingSince = now
			}
			next[key] = down
			hasFailedTooLong := now.Sub(down.failingSince) >= rec.reapDelay()
			isAbandoned := now.Sub(down.since) >= maxReapDelay && !cannotJudge
			if hasFailedTooLong || isAbandoned {
				a.remove(s.Name, rec.Service.ID, key, snap.RegistrationRevision, now.Sub(down.since))
			}
		}
	}
	return next
}

// reapable returns an endpoint's record, and whether this server should count the endpoint as down. That requires it to
// be out of service because of a failed check, and no other live server to be responsible for its registration.
func (a *Agent) reapable(ep *registry.Endpoint) (reg regstore.Registration, rec record, ok bool) {
	switch ep.State {
	case registry.StateDead, registry.StateRefusing, registry.StateUnhealthy, registry.StateHanging, registry.StateSilent:
		// These are the states that a failed check leads to.
	default:
		return reg, rec, false
	}
	if ep.Served {
		return reg, rec, false
	}
	// The server that received the last request is responsible for the registration, as long as that server is alive.
	renewal, _ := a.opts.Store.Renewal(ep.Key())
	if other, exists := a.opts.Roster.Servers().Find(renewal.Server); exists && other.IsRunning() {
		return reg, rec, false
	}
	reg, member, rec, ok := a.recordAt(ep.Key())
	return reg, rec, ok && member.Endpoint.Health != fleet.Draining && rec.Maintenance == nil
}

func (a *Agent) remove(service, id string, key probe.Key, revision uint64, downFor time.Duration) {
	if isOutdated := a.opts.Store.Observe(key, revision, regstore.Evicted); isOutdated {
		return // The service may have recovered since the Snapshot.
	}
	a.opts.Logger.Info("service deregistered: it was out of service for as long as its checks allow",
		"service", service, "address", key.Addr, "consul", id, "after", downFor.Round(time.Second))
}
