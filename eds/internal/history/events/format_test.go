package events

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Subscribers of the event stream parse these structs.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		Member{}, Endpoint{}, Override{}, Client{}, Guard{}, Progress{},
	)
}
