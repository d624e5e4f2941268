package consulapi

import (
	"bytes"
	"encoding/json/v2"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Consul clients send and receive these structs, and records are stored and replicated inside a registration's
// lease.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		checkResponse{}, record{}, service{}, weights{}, locality{}, taggedAddress{}, check{},
		checkRun{}, serviceHealth{},
	)
}

// Requests are only ever decoded, so the test encodes them with the JSON package that readBody uses.
func TestRequestsKeepTheirFormat(t *testing.T) {
	codec := golden.Codec{
		Marshal: func(v any) ([]byte, error) { return json.Marshal(v) },
		Unmarshal: func(data []byte, v any) error {
			return readBody(httptest.NewRequest(http.MethodPut, "/", bytes.NewReader(data)), v)
		},
	}
	golden.Formats(t, "testdata/requests.golden", codec, serviceDefinition{}, checkDefinition{})
}
