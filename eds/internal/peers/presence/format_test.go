package presence

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions exchange this message, and store its cut-off clients on disk.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, message{}, deathsRequest{}, deathsResponse{}, findRequest{}, findResponse{})
}
