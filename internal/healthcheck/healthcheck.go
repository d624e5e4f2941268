// Package healthcheck has what all health checkers share: how an answer is read, and the staggered schedule by which several
// processes check one program once per interval.
//
// The status line decides. The page is read after it, since many programs log an error where a
// connection is closed while they write.
package healthcheck

import (
	"io"
	"net/http"
)

// limit is how many bytes of a page are read: far more than a health page has.
const limit = 64 << 10

// Healthy reports whether the program says that it can serve.
func Healthy(resp *http.Response) bool { return resp.StatusCode/100 == 2 }

// Finish reads the page of an answer until its end, its limit, or an error such as a time-out, and
// closes it. It reports whether the page has ended: to be long or slow is no failure.
func Finish(resp *http.Response) (ended bool) {
	defer resp.Body.Close()
	_, err := io.CopyN(io.Discard, resp.Body, limit)
	return err == io.EOF
}
