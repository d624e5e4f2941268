package regstore

import (
	"net/netip"
	"slices"
	"time"
)

// Several processes may serve one address: the workers of gunicorn or pm2, or the old and the new process during a
// reload. If they register the same service with different instances, they share one registration and one ID, so the
// endpoint keeps its traffic and its health. The instance that registered last holds the address
// (Registration.Instance), and the earlier ones are its workers. A worker's renewals renew the lease, but do not make
// it the holder. A worker's deregistration leaves the endpoint in service. The holder's deregistration ends the
// registration, unless a worker is known to be alive and takes over.

// Worker is an instance that shares an address with its holder.
type Worker struct {
	Instance string    `json:"Instance"`
	Seen     time.Time `json:"Seen,omitzero"` // Its last request since the holder registered, or zero.
}

// maxWorkers limits History.Workers. A worker that has been dropped from the list becomes the holder when it renews.
const maxWorkers = 64

// instanceKey identifies an instance of the application at an address.
type instanceKey struct {
	addr     netip.AddrPort
	instance string
}

// openRequest is a request that an instance keeps open to this server.
type openRequest struct{ isStalled func() bool }

// HoldInstance records that an instance keeps a request open to this server, until release is called. That shows that
// the instance is alive, unless the connection is stalled, because a machine that loses power closes no connection.
// isStalled must not block.
func (s *Store) HoldInstance(addr netip.AddrPort, instance string, isStalled func() bool) (release func()) {
	key, request := instanceKey{addr, instance}, &openRequest{isStalled}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.openInstances[key] = append(s.openInstances[key], request)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.openInstances[key] = slices.DeleteFunc(s.openInstances[key], func(r *openRequest) bool { return r == request })
		if len(s.openInstances[key]) == 0 {
			delete(s.openInstances, key)
		}
	}
}

// acceptsWorker reports whether req, which is for a different instance than e, may share the registration of e. A new
// instance only joins an application that is evidently still running. An agent's instances are separate containers.
func (e *entry) acceptsWorker(req Request) bool {
	if e.ViaAgent || req.ViaAgent || e.By != req.By.By {
		return false
	}
	return e.ownsAddress() || e.hasWorker(req.Instance)
}

func (h History) hasWorker(instance string) bool {
	return slices.ContainsFunc(h.Workers, func(w Worker) bool { return w.Instance == instance })
}

// workersWithout returns a copy of the workers without the given instance.
func (h History) workersWithout(instance string) []Worker {
	return slices.DeleteFunc(slices.Clone(h.Workers), func(w Worker) bool { return w.Instance == instance })
}

func (h History) workersAfterRenewal(instance string, now time.Time) []Worker {
	return append(h.workersWithout(instance), Worker{Instance: instance, Seen: now.UTC()})
}

// workersAfterTakeover returns the workers once a new instance has replaced the holder of r. All of them have to show
// again that they are alive, because the new instance may have been started in their place.
func (r Registration) workersAfterTakeover() (workers []Worker) {
	for _, w := range r.Workers {
		workers = append(workers, Worker{Instance: w.Instance})
	}
	if r.Instance != "" { // Requests without an instance cannot be told apart, so each one claims the address.
		workers = append(workers, Worker{Instance: r.Instance})
	}
	return workers[max(0, len(workers)-maxWorkers):]
}

// handOver returns r with a live worker in place of its holder, which has deregistered. It reports false if there is
// no such worker. The caller holds mu.
func (s *Store) handOver(now time.Time, r Registration, service string) (Registration, bool) {
	if r.State.isEnded() {
		return r, false
	}
	for _, w := range slices.Backward(r.Workers) {
		requests := s.openInstances[instanceKey{r.Addr, w.Instance}]
		isConnected := slices.ContainsFunc(requests, func(open *openRequest) bool { return !open.isStalled() })
		alive := isConnected || now.Sub(w.Seen) <= s.leaseTerms().TTL
		if alive && !r.hasEnded(service, w.Instance, r.Claimed) {
			r.Instance = w.Instance
			r.Workers = r.workersWithout(w.Instance)
			return r, true
		}
	}
	return r, false
}
