package xds

import (
	"context"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// policyEvery is how often a server looks whether it has another policy.
const policyEvery = 250 * time.Millisecond

// Why a client has no endpoints of a service for which it asks.
const (
	deniedByPolicy = "--xds-policy does not let this client read it"
	deniedByLength = "the name is too long for a service"
)

// A stream often has all services of a client. So one that the client may not have, or that cannot
// exist, never ends it: the client receives no endpoints of that service, and all of the others.

// rightsOf returns what a client with an id has, by a policy; nil: it may read every service.
func rightsOf(policy Policy, id string) ledger.AccessCheck {
	return func(service string) (denied string) {
		switch {
		case len(service) > fleet.MaxServiceName:
			return deniedByLength
		case policy != nil && !policy.Allows(id, service):
			return deniedByPolicy
		default:
			return ""
		}
	}
}

// readers are the streams that ask for endpoints. They follow a policy that changes.
type readers struct {
	policy func() Policy // nil: every client may read every service
	cache  *resources.Cache
	denied func(id string, services []string, why string) // called for those that a client asks for, and may not have

	mu      sync.Mutex
	streams map[*stream]string // the id of each; none without a policy
}

func newReaders(policy func() Policy, cache *resources.Cache, denied func(id string, services []string, why string)) *readers {
	return &readers{policy: policy, cache: cache, denied: denied, streams: make(map[*stream]string)}
}

// join gives a stream the rights of its client, from here on.
func (r *readers) join(s *stream) {
	if r.policy == nil {
		s.client.Acks.SetAccessCheck(rightsOf(nil, s.id))
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.streams[s] = s.id
	s.client.Acks.SetAccessCheck(rightsOf(r.policy(), s.id))
}

func (r *readers) forget(s *stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.streams, s)
}

// run has all streams follow the policy until ctx ends. It calls changed after each other one.
func (r *readers) run(ctx context.Context, changed func()) {
	if r.policy == nil {
		return
	}
	look := time.NewTicker(policyEvery)
	defer look.Stop()
	for last := Policy(nil); ; {
		select {
		case <-ctx.Done():
			return
		case <-look.C:
		}
		if policy := r.policy(); policy != last {
			last = policy
			r.follow(policy)
			changed()
		}
	}
}

func (r *readers) follow(policy Policy) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for s, id := range r.streams {
		now := rightsOf(policy, id)
		before := s.client.Acks.SetAccessCheck(now)
		var lost []string
		r.cache.RecheckAccess(s.watcher, func(service string) bool {
			had, has := before(service) == "", now(service) == ""
			if had && !has {
				lost = append(lost, service)
			}
			return had != has
		})
		r.denied(id, lost, deniedByPolicy)
	}
}

// denied counts and logs that a client asks for services that it may not have.
func (s *Server) denied(id string, services []string, why string) {
	if len(services) == 0 {
		return
	}
	reason := refusedNames
	if why == deniedByPolicy {
		reason = refusedRead
	}
	s.opts.Refused(reason)
	s.logRefusal("client has no endpoints of services for which it asks", "id", sanitize.Shorten(id, ledger.MaxNode), "services", sanitize.Few(services), "reason", why)
}
