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

// policyPollInterval is how often the server checks whether the policy has changed.
const policyEvery = 250 * time.Millisecond

// The reasons why a client receives no endpoints for a service that it subscribes to.
const (
	deniedByPolicy = "--xds-policy does not let this client read it"
	deniedByLength = "the name is too long for a service"
)

// One stream often carries all of a client's services. Subscribing to a forbidden or invalid service therefore never
// closes the stream. The client receives no endpoints for that service, and receives the other services as usual.

// accessCheckFor returns the access check for the client with the given ID. A nil policy allows every service.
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

// authorizer applies the current policy to the streams that subscribe to endpoints, and updates them when it changes.
type readers struct {
	policy func() Policy // If nil, every client may read every service.
	cache  *resources.Cache
	// Called with the subscribed services that a client may not read.
	denied func(id string, services []string, why string)

	mu      sync.Mutex
	streams map[*stream]string // The client ID of each stream. Empty if there is no policy.
}

func newReaders(policy func() Policy, cache *resources.Cache, denied func(id string, services []string, why string)) *readers {
	return &readers{policy: policy, cache: cache, denied: denied, streams: make(map[*stream]string)}
}

// addStream installs a stream's access check, and keeps it up to date from now on.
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

// run applies policy changes to all streams until ctx is done, and calls changed after each of them.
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

// reportDenied counts and logs a client's subscription to services that it may not read.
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
