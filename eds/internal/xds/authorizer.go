package xds

import (
	"context"
	"sync"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/periodic"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// policyPollInterval is how often the server checks whether the policy has changed.
const policyPollInterval = 250 * time.Millisecond

// The reasons why a client receives no endpoints for a service that it subscribes to.
const (
	deniedByPolicy = "--xds-policy does not let this client read it"
	deniedByLength = "the name is too long for a service"
)

// One stream often carries all of a client's services. Subscribing to a forbidden or invalid service therefore never
// closes the stream. The client receives no endpoints for that service, and receives the other services as usual.

// accessCheckFor returns the access check for the client with the given ID. A nil policy allows every service.
func accessCheckFor(policy Policy, id string) ledger.AccessCheck {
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
type authorizer struct {
	policy func() Policy // If nil, every client may read every service.
	cache  *resources.Cache
	// Called with the subscribed services that a client may not read.
	onDenied func(id string, services []string, why string)

	mu      sync.Mutex
	streams map[*stream]string // The client ID of each stream. Empty if there is no policy.
}

func newAuthorizer(
	policy func() Policy,
	cache *resources.Cache,
	onDenied func(id string, services []string, why string),
) *authorizer {
	return &authorizer{
		policy:   policy,
		cache:    cache,
		onDenied: onDenied,
		streams:  make(map[*stream]string),
	}
}

// addStream installs a stream's access check, and keeps it up to date from now on.
func (a *authorizer) addStream(s *stream) {
	if a.policy == nil {
		s.client.Acks.SetAccessCheck(accessCheckFor(nil, s.id))
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.streams[s] = s.id
	s.client.Acks.SetAccessCheck(accessCheckFor(a.policy(), s.id))
}

func (a *authorizer) removeStream(s *stream) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.streams, s)
}

// run applies policy changes to all streams until ctx is done, and calls onPolicyChange after each change.
func (a *authorizer) run(ctx context.Context, onPolicyChange func()) {
	if a.policy == nil {
		return
	}
	last := Policy(nil)
	periodic.Every(ctx, policyPollInterval, func() {
		if policy := a.policy(); policy != last {
			last = policy
			a.applyPolicy(policy)
			onPolicyChange()
		}
	})
}

func (a *authorizer) applyPolicy(policy Policy) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for s, id := range a.streams {
		check := accessCheckFor(policy, id)
		before := s.client.Acks.SetAccessCheck(check)
		var lost []string
		a.cache.RecheckAccess(s.watcher, func(service string) bool {
			// An access check returns the reason for a denial, so "" means that access is allowed.
			had, has := before(service) == "", check(service) == ""
			if had && !has {
				lost = append(lost, service)
			}
			return had != has
		})
		a.onDenied(id, lost, deniedByPolicy)
	}
}

// reportDenied counts and logs a client's subscription to services that it may not read.
func (s *Server) reportDenied(id string, services []string, why string) {
	if len(services) == 0 {
		return
	}
	reason := refusedNameLimit
	if why == deniedByPolicy {
		reason = refusedPolicy
	}
	s.opts.Refused(reason)
	s.logRefusal("client was denied the endpoints of services that it requested",
		"id", sanitize.Shorten(id, ledger.MaxNode), "services", sanitize.ShortList(services), "reason", why)
}
