package deadenvoys

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions exchange these messages, and store a query's deaths on disk.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, query{}, answer{})
}
