package peers

import (
	"encoding/json"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions query each other.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	codec := golden.Codec{
		Marshal:   func(v any) ([]byte, error) { return encode(v), nil },
		Unmarshal: json.Unmarshal,
	}
	golden.Formats(t, "testdata/structs.golden", codec, Acks{}, ServiceAcks{}, Ack{}, peerState{}, request{}, Response{},
		envoyQuery{}, envoyAnswer{})
}
