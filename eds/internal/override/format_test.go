package override

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/testutil/golden"
)

// EDS servers store overrides and audit entries, and replicate overrides to servers of other versions.
func TestEncodedStructsKeepTheirFormat(t *testing.T) {
	golden.Formats(t, "testdata/structs.golden", golden.JSON,
		AuditEntry{}, Key{}, Override{}, Endpoint{}, Target{}, RampControl{}, ServiceSettings{}, SettingsJSON{}, SettingsChange{},
		record{}, repetition{},
	)
}
