package fleet

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers store members and their parts on disk, and send them to each other inside other records.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		wireMember{}, Locality{}, Endpoint{}, Member{}, Registered{}, Probe{}, Route{}, Crashes{},
	)
}
