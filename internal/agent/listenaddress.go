package agent

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/run"
)

// listenAddressInterval limits how often a container's sockets are listed, because the kernel walks its whole table of
// connections each time.
const listenAddressInterval = 2 * time.Second

// explainLoopbackListener replaces the result of a refused check if the application listens on another address. Only one
// goroutine may run the result.
func explainLoopbackListener(e containers.Endpoint, health run.Health) run.Health {
	check := health.Check
	var explanation error
	var listedAt time.Time
	health.Check = func(ctx context.Context) (func(), error) {
		drainBody, err := check(ctx)
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return drainBody, err
		}
		if time.Since(listedAt) >= listenAddressInterval {
			explanation = e.CheckListenAddress()
			listedAt = time.Now()
		}
		if explanation != nil {
			return drainBody, explanation
		}
		return drainBody, err
	}
	return health
}
