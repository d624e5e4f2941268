package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// trustClientsWithPeer is how long clients are trusted if another EDS server already knows the fleet. It is below the
// 15 s for which Envoy waits for the endpoints of a new cluster.
const trustClientsWithPeer = 10 * time.Second

// trustClientsUntil returns a function that computes the end of a newly started server's warm-up. Until then the server
// may not know all endpoints yet, so if a client already has more endpoints, the server trusts the client and holds
// back its own shorter list.
//
// The warm-up is short if another EDS server had been running for a whole lease TTL, because that server knows all HTTP
// registrations and replicates them. Otherwise it lasts for one TTL, in which every application renews its
// registration. The TTL depends on the number of registrations, so it is evaluated on each call.
func trustClientsUntil(
	start time.Time,
	terms func() regstore.LeaseTerms,
	anyPeerStartedBefore func(time.Time) bool,
) func() time.Time {
	return func() time.Time {
		ttl := terms().TTL
		if anyPeerStartedBefore(start.Add(-ttl)) {
			return start.Add(trustClientsWithPeer)
		}
		return start.Add(ttl)
	}
}
