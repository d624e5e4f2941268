package failure

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
)

func TestReleaseBusyMachineRemovesNoEndpoint(t *testing.T) {
	harness.Alone(t)
	busyMachineRemovesNone(t, 30*time.Second)
}
