package operator

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Scripts parse the JSON lines that the commands print.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, jsonLine{})
}
