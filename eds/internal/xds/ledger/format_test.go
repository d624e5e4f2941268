package ledger

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions ask each other which clients hold an endpoint.
func TestJSONFormatExchangedBetweenServersMatchesTheGoldenFile(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Holders{})
}
