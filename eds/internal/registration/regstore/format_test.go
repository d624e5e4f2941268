package regstore

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers store registrations and replicate them to servers of other versions.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Lease{}, Registration{}, History{}, End{}, Worker{}, Part{},
		LiveInstance{})
}
