package registry

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// An EDS server that starts asks its peers, which may be of another version, for the past states of endpoints.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, PriorState{})
}
