package notify

import (
	"encoding/json"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// Notifications are stored, shared with other EDS servers and sent to Alertmanager. Operators write the
// configuration.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	codec := golden.Codec{
		Marshal:   func(v any) ([]byte, error) { return encode(v), nil },
		Unmarshal: json.Unmarshal,
	}
	golden.Formats(t, "testdata/structs.golden", codec, alertJSON{}, Notification{}, file{}, syncMessage{}, Condition{})
}
