package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// trustClientsWithPeer is how long clients are trusted if another EDS server already knows the fleet. It is below the
// 15 s for which Envoy waits for the endpoints of a new cluster.
const trustClientsWithPeer = 10 * time.Second

// trustClientsUntil returns a function that says until when a newly started server assumes that a client with more
// endpoints is right, and so holds back its own shorter list. Without an older peer, the server only knows all HTTP
// registrations once every application has had time to renew its lease. The length of the lease depends on the number
// of registrations, so it is evaluated on each call.
func trustClientsUntil(
	start time.Time,
	terms func() regstore.LeaseTerms,
	ranBefore func(time.Time) bool,
) func() time.Time {
	return func() time.Time {
		ttl := terms().TTL
		if ranBefore(start.Add(-ttl)) {
			return start.Add(trustClientsWithPeer)
		}
		return start.Add(ttl)
	}
}
