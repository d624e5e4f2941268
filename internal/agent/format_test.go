package agent

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// `rollcall stop` and the agent may be of different versions.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Progress{}, Status{}, ContainerStatus{}, ServiceStatus{})
}
