package timeseries

import (
	"encoding/json"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers of different versions exchange their request figures.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	codec := golden.Codec{
		Marshal:   func(v any) ([]byte, error) { return encode(v), nil },
		Unmarshal: json.Unmarshal,
	}
	golden.Formats(t, "testdata/structs.golden", codec, peerRequest{}, peerResponse{}, encodedSeries{})
}

func encode(v any) []byte {
	b, _ := json.Marshal(v) // Encoding this package's messages cannot fail.
	return b
}
