package agentproto

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Agents and EDS servers of different versions exchange these messages.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Entry{}, Reply{},
		MachineReport{}, UnservedContainer{}, Rollout{}, ServiceState{})
}
