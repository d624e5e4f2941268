package ledger

import (
	"cmp"
	"net/netip"
	"time"
)

// Subscriber is a client that subscribes to a service.
type Subscriber struct {
	Node    string
	Machine netip.Addr // Machine is the client's machine, as identified by fleet.Party.
	Since   time.Time  // Since is when the client connected or was last sent an updated cluster for the service.

	Process ProcessKey
	// ConnectionChanged is when the client connected, or when its stream broke if it has.
	ConnectionChanged time.Time

	NoPanic bool // NoPanic is true if the client's clusters have Envoy's panic threshold disabled.

	parts *partState
}

// HasPart reports whether the client has only a subset (a part) of the service's endpoints. An endpoint can leave a
// part while it remains in service.
func (s Subscriber) HasPart() bool { return s.parts != nil }

// Excludes reports whether the endpoint is outside the client's part.
func (s Subscriber) Excludes(addr netip.AddrPort) bool { return s.parts.excludes(addr) }

// ListSubscribers returns the clients of a service, including those whose stream broke recently.
func (l *Ledger) ListSubscribers(service string) (subscribers []Subscriber) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	add := func(c *Account) {
		if _, parts, subscribed := c.Acks.progress(service); subscribed {
			subscribers = append(subscribers, Subscriber{
				Node:              c.node,
				Machine:           c.machine,
				Since:             c.Acks.clusterUpdatedAt(service, c.connectedAt),
				Process:           c.processKey(),
				ConnectionChanged: cmp.Or(c.brokeAt, c.connectedAt),
				NoPanic:           c.NoPanic.Load(),
				parts:             parts,
			})
		}
	}
	for c := range l.activeClients(now) {
		add(c)
	}
	for _, c := range l.broken {
		if !c.isPastGrace(now) {
			add(c)
		}
	}
	return subscribers
}

// clusterUpdates records when a client last received an updated cluster for each service. Drains need this, because an
// Envoy replaces a cluster that is updated, and stops reporting the requests that are still in flight on the old one.
type clusterUpdates struct {
	anyService time.Time // Time of the latest update that could have affected any service.
	byService  map[string]time.Time
}

// maxClusterUpdates limits how many services are tracked individually per client, because all clusters of 10,000
// clients may change at once.
const maxClusterUpdates = 32

// RecordClusterUpdates records that the client is being sent updated clusters for the given services.
func (a *Acks) RecordClusterUpdates(services []string, now time.Time) {
	if len(services) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.clusterUpdates.byService)+len(services) > maxClusterUpdates {
		a.clusterUpdates = clusterUpdates{anyService: now}
		return
	}
	if a.clusterUpdates.byService == nil {
		a.clusterUpdates.byService = make(map[string]time.Time)
	}
	for _, name := range services {
		a.clusterUpdates.byService[name] = now
	}
}

// RecordUnknownClusterUpdate records that the client received an updated cluster for an unknown service.
func (a *Acks) RecordUnknownClusterUpdate(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.clusterUpdates = clusterUpdates{anyService: now}
}

// clusterUpdatedAt returns when the client's cluster for a service was last updated. It returns connectedAt if there
// has been no update since that time.
func (a *Acks) clusterUpdatedAt(service string, connectedAt time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range []time.Time{a.clusterUpdates.anyService, a.clusterUpdates.byService[service]} {
		if t.After(connectedAt) {
			connectedAt = t
		}
	}
	return connectedAt
}
