package probe

import (
	"bufio"
	"bytes"
	"net/http"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

// parseWholeResponse parses the response to a health check from the data of a single read. It returns whether the check
// passed, and the responder's member ID from the headers, if any. isWhole is true only if b is exactly one final
// response that keeps the connection open.
func parseWholeResponse(b []byte) (passed bool, id uuid.UUID, isWhole bool) {
	data := bytes.NewReader(b)
	r := bufio.NewReaderSize(data, bufferSize)
	resp, err := http.ReadResponse(r, nil)
	if err != nil || !healthcheck.DrainBody(resp) {
		return false, uuid.Nil, false
	}
	isInterim := resp.StatusCode < 200
	hasExtraData := r.Buffered()+data.Len() > 0
	if isInterim || resp.Close || hasExtraData {
		return false, uuid.Nil, false
	}
	return healthcheck.Healthy(resp), parseResponderID([]byte(resp.Header.Get(fleet.IDHeader))), true
}
