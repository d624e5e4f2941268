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
	answerLimit = 64 << 10 // bytes of one answer
	bufferSize  = 512
)

// hearing is called with what an answer says: once its status line has come, and again when it is
// whole. It reports whether to read on.
type hearing func(good bool, id uuid.UUID, whole bool) bool

// readAnswers reads whatever is an answer by HTTP/1. It returns when the connection breaks or
// yield reports false: io.EOF if the other end has closed it without having said so.
func readAnswers(conn io.Reader, yield hearing) error {
	limited := &io.LimitedReader{R: conn, N: answerLimit}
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
			continue // the real answer follows
		}
		good, id := healthcheck.Healthy(resp), answererOf([]byte(resp.Header.Get(fleet.IDHeader)))
		if !yield(good, id, false) {
			return nil
		}
		if ended := healthcheck.Finish(resp); !yield(good, id, true) || !ended || resp.Close {
			return nil
		}
		limited.N = answerLimit
	}
}

// answererOf returns the id that an answer carries: uuid.Nil if it has none. Text that is
// no uuid is no member's: uuid.Max, which is expected of no process.
func answererOf(text []byte) uuid.UUID {
	if len(text) == 0 {
		return uuid.Nil
	}
	id, err := uuid.ParseBytes(text)
	if err != nil {
		return uuid.Max
	}
	return id
}
