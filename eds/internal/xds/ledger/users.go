package ledger

import (
	"net/netip"
	"time"
)

// Subscriber is a client that subscribes to a service.
type User struct {
	Node  string
	From  netip.Addr // From is the client's machine, as identified by fleet.Party.
	Since time.Time  // Since is when the client connected or was last sent an updated cluster for the service.

	NoPanic bool // NoPanic has the same meaning as in Account.

	parts *parts
}

// HasPart reports whether the client has only a part of the service. An endpoint can leave a part while it remains in
// service.
func (u User) Parted() bool { return u.parts != nil }

// Excludes reports whether the endpoint is outside the client's part.
func (u User) Lacks(addr netip.AddrPort) bool { return u.parts.lack(addr) }

// ListSubscribers returns the clients of a service, including those whose stream broke recently.
func (l *Ledger) Users(service string) (users []User) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	add := func(c *Account) {
		if _, parts, asked := c.Acks.progress(service); asked {
			users = append(users, User{c.node, c.from, c.Acks.renewal(service, c.connected), c.NoPanic.Load(), parts})
		}
	}
	for c := range l.all(now) {
		add(c)
	}
	for _, c := range l.broken {
		if !c.past(now) {
			add(c)
		}
	}
	return users
}

// clusterUpdates records when a client last received an updated cluster for each service.
type renewals struct {
	all time.Time // Time of the latest update that could have affected any service.
	of  map[string]time.Time
}

// maxClusterUpdates limits how many services are tracked individually per client, because all clusters of 10,000
// clients may change at once.
const maxRenewals = 32

// RecordClusterUpdates records that the client is being sent updated clusters for the given services.
func (a *Acks) Renewed(services []string, now time.Time) {
	if len(services) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.renewals.of)+len(services) > maxRenewals {
		a.renewals = renewals{all: now}
		return
	}
	if a.renewals.of == nil {
		a.renewals.of = make(map[string]time.Time)
	}
	for _, name := range services {
		a.renewals.of[name] = now
	}
}

// RecordUnknownClusterUpdate records that the client received an updated cluster for an unknown service.
func (a *Acks) RenewedSome(now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.renewals = renewals{all: now}
}

// clusterUpdatedAt returns when the client's cluster for a service was last updated, or connected if it has not been
// updated since then.
func (a *Acks) renewal(service string, connected time.Time) time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range []time.Time{a.renewals.all, a.renewals.of[service]} {
		if t.After(connected) {
			connected = t
		}
	}
	return connected
}
