package consul

import (
	"encoding/json"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Consul clients expect the field names of Consul's API.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	codec := golden.Codec{
		Marshal:   func(v any) ([]byte, error) { return marshal(v, 1), nil },
		Unmarshal: json.Unmarshal,
	}
	golden.Formats(t, "testdata/structs.golden", codec,
		indexes{}, healthEntry{}, node{}, service{}, check{}, catalogEntry{}, weights{}, locality{},
	)
}
