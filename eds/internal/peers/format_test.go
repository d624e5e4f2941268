package peers

import (
	"encoding/json"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions query each other.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON, Acks{}, ServiceAcks{}, Ack{}, peerState{}, apiRequest{},
		observationsRequest{}, acksRequest{}, pollsRequest{}, endpointRequest{}, Response{})
}

func encode(v any) []byte {
	b, _ := json.Marshal(v) // Encoding this package's messages cannot fail.
	return b
}
