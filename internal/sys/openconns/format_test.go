package openconns

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers send this struct to each other and to agents.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Clients{})
}
