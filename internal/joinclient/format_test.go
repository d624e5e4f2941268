package joinclient

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// A machine may join a fleet whose EDS servers are of another version.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Request{}, Response{}, Keys{}, Server{}, Location{},
		addressBook{})
}
