package joinserver

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers store these records, and replicate machines and the CA to servers of other versions.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		storedCA{}, secrets{}, Invitation{}, Use{}, Restore{}, Machine{}, Rotation{}, syncState{},
	)
}
