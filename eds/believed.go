package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
)

// besideAnother is for how long clients are believed that know more than a server that has just started beside
// one that knows the fleet. Envoy waits for 15 s for the endpoints of a cluster that is new.
const besideAnother = 10 * time.Second

// believed returns until when clients are believed that know more than a server that has started at start. Alone, it
// knows what registers by requests only once each program has had the time to send another one: as many as have done so
// by now say how long that is.
func believed(start time.Time, terms func() regstore.Terms, ranBefore func(time.Time) bool) func() time.Time {
	return func() time.Time {
		term := terms().Expires
		if ranBefore(start.Add(-term)) {
			return start.Add(besideAnother)
		}
		return start.Add(term)
	}
}
