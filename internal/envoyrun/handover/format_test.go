package handover

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// A supervisor exchanges messages with generations of later releases.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, message{})
}
