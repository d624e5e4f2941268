package await

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions ask each other whether their clients have acknowledged a change.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Question{}, Answer{})
}
