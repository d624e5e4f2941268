package status

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers store losses on disk and send reports to servers of other versions.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, observed.Loss{}, Report{}, observed.AgentRecord{}, Reachability{}, Outage{}, observed.EmptyService{})
}
