package history

import (
	"encoding/json"
	"strings"

	"github.com/rollcall-fleet/rollcall/client"
)

// withCauseCode fills in the cause code of an endpoint's entry that was stored before 0.5.0, which has only the sentence.
// body is the stored JSON of e, and the result is its JSON afterwards.
func withCauseCode(e *client.StateChange, body []byte) []byte {
	if e.Kind != KindEndpoint || e.CauseCode != "" {
		return body
	}
	e.CauseCode = storedCauseCode(e.Cause)
	body, _ = json.Marshal(e) // It has just been decoded.
	return body
}

// storedCauseCode recognises the causes with which an operator keeps an endpoint out of service, because their entries
// would otherwise look like failures. It returns "" for any other cause.
func storedCauseCode(cause string) string {
	switch {
	case strings.HasPrefix(cause, "drained"):
		return client.CauseDrained
	case strings.HasPrefix(cause, "excluded"):
		return client.CauseExcluded
	case strings.HasPrefix(cause, "in maintenance"):
		return client.CauseMaintenance
	case strings.HasPrefix(cause, "not in the list"):
		return client.CauseNotInList
	default:
		return ""
	}
}
