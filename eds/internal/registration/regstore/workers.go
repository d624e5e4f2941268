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
//
// A holder that is presumed dead is no successor to its workers, so their deregistrations are then treated as its own.

// Worker is an instance that shares an address. The holder is listed too, because that records when it was last seen.
// The holder's entry is missing in registrations that earlier releases have stored.
type Worker struct {
	Instance string `json:"Instance"`
	// Its last sign of life. Zero if it has given none since the holder registered, or since its open request closed.
	Seen time.Time `json:"Seen,omitzero"`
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
	s.setSeen(key, time.Now())
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.openInstances[key] = slices.DeleteFunc(s.openInstances[key], func(r *openRequest) bool { return r == request })
		if len(s.openInstances[key]) == 0 {
			delete(s.openInstances, key)
			s.setSeen(key, time.Time{})
		}
	}
}

// setSeen sets Worker.Seen, if the instance shares its address. Like a renewal, that is not replicated. The caller
// holds mu.
func (s *Store) setSeen(key instanceKey, seen time.Time) {
	if e := s.entries.Get(key.addr); e != nil && e.hasWorker(key.instance) {
		e.Workers = e.workersAfterRenewal(key.instance, seen)
		s.markUnsaved(key.addr)
	}
}

// isConnected reports whether an instance keeps a working request open to this server. The caller holds mu.
func (s *Store) isConnected(key instanceKey) bool {
	return slices.ContainsFunc(s.openInstances[key], func(r *openRequest) bool { return !r.isStalled() })
}

// acceptsWorker reports whether req, which is for a different instance than e, may share the registration of e. A new
// instance only joins an application that is evidently still running. An agent's instances are separate containers.
func (e *entry) acceptsWorker(req Request) bool {
	if e.ViaAgent || req.ViaAgent || e.By != req.By.By {
		return false
	}
	return e.ownsAddress() || e.hasWorker(req.Instance)
}

func (h History) findWorker(instance string) (Worker, bool) {
	i := slices.IndexFunc(h.Workers, func(w Worker) bool { return w.Instance == instance })
	if i < 0 {
		return Worker{}, false
	}
	return h.Workers[i], true
}

func (h History) hasWorker(instance string) bool {
	_, found := h.findWorker(instance)
	return found
}

// workersWithout returns a copy of the workers without the given instance.
func (h History) workersWithout(instance string) []Worker {
	return slices.DeleteFunc(slices.Clone(h.Workers), func(w Worker) bool { return w.Instance == instance })
}

func (h History) workersAfterRenewal(instance string, now time.Time) []Worker {
	return append(h.workersWithout(instance), Worker{Instance: instance, Seen: now.UTC()})
}

// workersAfterTakeover returns the workers once a new instance has replaced the holder of r. The others have to show
// again that they are alive, because the new instance may have been started in their place. Requests without an
// instance cannot be told apart, so they are never listed, and each one claims the address.
func (r Registration) workersAfterTakeover(instance string, now time.Time) (workers []Worker) {
	for _, w := range r.workersWithout(r.Instance) {
		workers = append(workers, Worker{Instance: w.Instance})
	}
	if r.Instance != "" {
		workers = append(workers, Worker{Instance: r.Instance})
	}
	if instance != "" {
		workers = append(workers, Worker{Instance: instance, Seen: now.UTC()})
	}
	return workers[max(0, len(workers)-maxWorkers):]
}

// isAlive reports whether a worker keeps a request open to this server, or was seen within a TTL. The caller holds mu.
func (s *Store) isAlive(now time.Time, addr netip.AddrPort, w Worker) bool {
	return s.isConnected(instanceKey{addr, w.Instance}) || now.Sub(w.Seen) <= s.leaseTerms().TTL
}

// hasOutlivedHolder reports whether the sender of d is a worker of r whose holder is presumed dead. Time alone
// proves nothing, because an application need not renew. The caller holds mu. The first row that matches applies:
//
//	The holder                                                  Is presumed dead
//	is not listed, so nothing records its requests              no
//	keeps a request open to this server                         no
//	has closed its open request, and has sent none since        yes
//	is alive at another server                                  no
//	claimed the address at another server, and may be there     no
//	has sent nothing while the worker renewed for a whole TTL   yes
//	is any other                                                no
func (s *Store) hasOutlivedHolder(now time.Time, r Registration, d Deregistration) bool {
	worker, isWorker := r.findWorker(d.Instance)
	if !isWorker || d.Instance == r.Instance {
		return false
	}
	holder, isListed := r.findWorker(r.Instance)
	ttl := s.leaseTerms().TTL
	// A live holder whose server has stopped or restarted needs up to a TTL to show up at another.
	isSightingConclusive := d.Elsewhere.IsComplete && now.Sub(s.serversChangedAt) > ttl
	switch {
	case !isListed, s.isConnected(instanceKey{r.Addr, r.Instance}):
		return false
	case holder.Seen.IsZero(): // The other servers do not know this, and may still count its last request.
		return true
	case d.Elsewhere.isAlive(r.Instance):
		return false
	case r.Claimed.Server != s.opts.Self && !isSightingConclusive:
		return false
	default:
		return worker.Seen.Sub(holder.Seen) > ttl
	}
}

// keptOutcome returns the Outcome of a request that leaves the address with the holder of r. The caller holds mu.
func (s *Store) keptOutcome(now time.Time, r Registration, d Deregistration) Outcome {
	holder, isListed := r.findWorker(r.Instance)
	if isListed && !s.isAlive(now, r.Addr, holder) && !d.Elsewhere.isAlive(r.Instance) {
		return KeptForSilentHolder
	}
	return Kept
}

// handOver returns r with a live worker in place of its holder, which has deregistered. It reports false if there is
// no such worker. The caller holds mu.
func (s *Store) handOver(now time.Time, r Registration, service string, elsewhere Sighting) (Registration, bool) {
	if r.State.isEnded() {
		return r, false
	}
	for _, w := range slices.Backward(r.Workers) {
		// Only an open request counts at another server, because that server may have missed the worker's exit.
		isAlive := s.isAlive(now, r.Addr, w) || elsewhere.isConnected(w.Instance)
		if isAlive && !r.hasEnded(service, w.Instance, r.Claimed) {
			r.Instance = w.Instance
			r.Workers = r.workersAfterRenewal(w.Instance, now) // Other servers cannot see its open request.
			return r, true
		}
	}
	return r, false
}
