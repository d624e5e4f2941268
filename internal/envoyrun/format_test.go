package envoyrun

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// The next release reads generationNote at a reload.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, generationNote{}, servedNames{})
}
