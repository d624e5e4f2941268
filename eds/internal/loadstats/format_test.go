package loadstats

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions exchange load figures.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Evidence{}, Observer{}, ServerEvidence{}, Load{}, Requests{}, FailingClient{},
		ServerCounts{}, EndpointCounts{})
}
