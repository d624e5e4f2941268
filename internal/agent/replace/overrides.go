package replace

import (
	"context"

	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// warnOfRemainingOverrides lists the overrides of an old container, which must still be running. Its replacement has
// another name and port, so it does not inherit them, whereas a later container that reuses either would.
func (r *replacer) warnOfRemainingOverrides(ctx context.Context, old containers.Info, stepPrefix string) {
	for _, o := range r.queryAgents(ctx, old.ID).Overrides {
		r.printf("%s warning: the override of %s (%s) does not pass to the new container, and would apply to a later one "+
			"with that name or address; to revoke it, run this on an EDS server: rollcall undo %s",
			stepPrefix, o.Target, o.Effect, o.ID)
	}
}
