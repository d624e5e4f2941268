package stop

import (
	"context"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/agent"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// EmptiedServices returns the services of the stopped containers that have no other container in service on this
// machine, in sorted order.
func EmptiedServices(ctx context.Context, o Options, stopped []Result) ([]string, error) {
	var services []string
	isStopped := make(map[string]bool) // The engine may still list a container that has just stopped.
	for _, r := range stopped {
		services, isStopped[r.ID] = append(services, r.Services...), true
	}
	if len(services) == 0 {
		return nil, nil
	}
	all, err := containers.All(ctx, o.Engine)
	if err != nil {
		return nil, err
	}
	emptied := slices.Compact(slices.Sorted(slices.Values(services)))
	for _, c := range all {
		own := containers.ServicesOf(c.Labels)
		isOwn := func(service string) bool { return slices.Contains(own, service) }
		keepsRunning := c.Active && !isStopped[c.ID]
		if keepsRunning && slices.ContainsFunc(emptied, isOwn) && o.mayBeInService(ctx, c.ID) {
			emptied = slices.DeleteFunc(emptied, isOwn)
		}
	}
	return emptied, nil
}

// mayBeInService reports false if an agent says that a running container is not in service.
func (o Options) mayBeInService(ctx context.Context, id string) bool {
	for _, socket := range o.Agents {
		if status, known, _ := agent.QueryContainer(ctx, socket, id); known {
			return status.IsInService()
		}
	}
	return true
}
