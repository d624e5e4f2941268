package replace

import (
	"context"
	"fmt"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// checkSplit returns an error if the service's split needs the old container, for example because the new containers
// belong to a canary's group.
//
// Otherwise it returns a check for the end of the drain, because a run on another machine may drain the group's other
// container at the same time. Requests that were failing before do not stop the update, which may be their fix.
func (r *replacer) checkSplit(ctx context.Context, old containers.Info) (afterDrain func(context.Context) error, err error) {
	before := r.queryAgents(ctx, old.ID)
	if before.Needed != "" {
		return nil, fmt.Errorf("%s must keep running: %s; %s", old.Name, sanitize.Clean(before.Needed), r.splitAdvice())
	}
	return func(ctx context.Context) error {
		if before.Dropping != "" {
			return nil
		}
		if dropping := r.queryAgents(ctx, old.ID).Dropping; dropping != "" {
			return fmt.Errorf("after its drain, %s; %s", sanitize.Clean(dropping), r.splitAdvice())
		}
		return nil
	}, nil
}

func (r *replacer) splitAdvice() string {
	return "repeat this command once that group has 0%, or after you have removed the split on an EDS server: " +
		"rollcall split " + shellword.Quote(r.Service) + " auto"
}
