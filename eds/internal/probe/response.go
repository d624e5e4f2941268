package probe

import (
	"bufio"
	"io"
	"net/http"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

const (
	maxResponseSize = 64 << 10 // Size limit of one response, in bytes.
	bufferSize      = 512
)

// responseFunc is called once when a response's status line and headers have arrived, and again when the response is
// complete. It reports whether to keep reading.
type responseFunc func(good bool, id uuid.UUID, whole bool) bool

// readResponses reads HTTP/1 responses from conn until the connection breaks or yield returns false. It returns io.EOF
// if the peer closed the connection without announcing it.
func readResponses(conn io.Reader, yield responseFunc) error {
	limited := &io.LimitedReader{R: conn, N: maxResponseSize}
	r := bufio.NewReaderSize(limited, bufferSize)
	for {
		if _, err := r.Peek(1); err != nil {
			return err
		}
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			return err
		}
		if resp.StatusCode < 200 {
			continue // The final response follows an informational one.
		}
		good, id := healthcheck.Healthy(resp), parseResponderID([]byte(resp.Header.Get(fleet.IDHeader)))
		if !yield(good, id, false) {
			return nil
		}
		if ended := healthcheck.DrainBody(resp); !yield(good, id, true) || !ended || resp.Close {
			return nil
		}
		limited.N = maxResponseSize
	}
}

// parseResponderID parses the process ID in a response header. It returns uuid.Nil if there is none. If the text is not
// a UUID, it returns uuid.Max, which matches no member.
func parseResponderID(text []byte) uuid.UUID {
	if len(text) == 0 {
		return uuid.Nil
	}
	id, err := uuid.ParseBytes(text)
	if err != nil {
		return uuid.Max
	}
	return id
}
