package split

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Splits and the progress of their ramps are stored and replicated as parts of an override.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Position{}, Course{}, Split{})
}
