package agent

import (
	"context"
	"fmt"
	"path"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/run"
	"github.com/rollcall-fleet/rollcall/internal/sys/portowner"
)

// portTakenError is the result of a check that would reach another program than the container's.
type portTakenError struct {
	port   uint16
	cgroup string
}

func (e portTakenError) Error() string {
	return fmt.Sprintf("another program has port %d (cgroup %s)", e.port, path.Base(e.cgroup))
}

// requireOwnPort makes the health check of a container with host networking fail while another program has its port. No
// engine reserves that port, and the other program, which may be private, would pass the check in the container's place.
// Only one goroutine may run the result.
func requireOwnPort(e containers.Endpoint, health run.Health) run.Health {
	if !e.UsesHostNetwork {
		return health
	}
	addr := e.Member.Endpoint.Addr
	container := portowner.Container{ID: e.ID()}
	checkOwner := func() error {
		if cgroup := container.FindOther(addr); cgroup != "" {
			return portTakenError{addr.Port(), cgroup}
		}
		return nil
	}
	check := health.Check
	health.Check = func(ctx context.Context) (func(), error) {
		// The first look keeps checks away from the other program, and the second one sees whatever has passed the check.
		if err := checkOwner(); err != nil {
			return nil, err
		}
		drainBody, err := check(ctx)
		if err == nil {
			err = checkOwner()
		}
		return drainBody, err
	}
	return health
}
