package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
)

// clonedMachines returns the machines that share a key, for the status report. joinHandler may be nil.
func clonedMachines(joinHandler *joinserver.Handler, now time.Time) (clones []status.Clone) {
	for _, c := range joinHandler.Clones(now) {
		clones = append(clones, status.Clone(c))
	}
	return clones
}
