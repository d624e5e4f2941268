package problem

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Clients parse problem documents.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Problem{})
}
