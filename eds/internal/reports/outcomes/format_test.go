package outcomes

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// The next EDS server to open the database may be of another version.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Record{})
}
