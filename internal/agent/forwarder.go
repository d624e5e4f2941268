package agent

import (
	"context"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/run"
)

// seeThroughForwarder makes a health check fail until the application behind a port forwarder listens. After that it
// no longer looks, because the kernel walks its whole table of connections for each look. Only one goroutine may run
// the result.
func seeThroughForwarder(e containers.Endpoint, health run.Health) run.Health {
	check := health.Check
	hasListened := false
	health.Check = func(ctx context.Context) (func(), error) {
		if !hasListened {
			if err := e.CheckListening(); err != nil {
				return nil, err
			}
			hasListened = true
		}
		return check(ctx)
	}
	return health
}
