package agent

import (
	"context"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/run"
)

// listenerRecheckInterval is how long the application behind a port forwarder counts as listening after it was seen to.
// Looking at every check would be costly, because the kernel walks its whole table of connections for each look.
const listenerRecheckInterval = 5 * time.Second

// seeThroughForwarder makes a health check fail while checkListening finds that the application behind a port forwarder
// does not listen. Only one goroutine may run the result.
func seeThroughForwarder(checkListening func() error, health run.Health) run.Health {
	check := health.Check
	var seenAt time.Time
	health.Check = func(ctx context.Context) (func(), error) {
		if time.Since(seenAt) >= listenerRecheckInterval {
			if err := checkListening(); err != nil {
				return nil, err
			}
			seenAt = time.Now()
		}
		return check(ctx)
	}
	return health
}
