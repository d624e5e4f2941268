package xds

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// xDS clients that poll over HTTP send and receive these structs.
func TestJSONFormatOfRESTMessagesMatchesTheGoldenFile(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		registration{}, registeredHost{}, registeredTags{}, pollLocality{}, pollNACK{},
	)
}
