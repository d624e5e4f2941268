package containers

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// The field names must match those of the container engine's API.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, container{}, portBinding{}, network{}, mount{},
		containerSummary{}, event{})
}
