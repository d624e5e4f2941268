package replica

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Every stored and replicated record contains a stamp.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Stamp{})
}
