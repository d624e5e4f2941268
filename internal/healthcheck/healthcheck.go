// Package healthcheck contains what HTTP health checkers share: how to send a single check, how to interpret a
// response, and a staggered schedule that lets several processes together check an application once per interval.
//
// Only the status code determines the result. The body is still read, because many applications log an error if the
// connection closes while they are writing.
package healthcheck

import (
	"io"
	"net/http"
)

// maxBodySize is how many bytes of a response body are read. Health check responses are far smaller. The body is read
// although only the status decides, because many applications log an error if the connection closes while they write.
const maxBodySize = 64 << 10

// Healthy reports whether the response has a 2xx status.
func Healthy(resp *http.Response) bool { return resp.StatusCode/100 == 2 }

// DrainBody discards up to maxBodySize bytes of the response body and closes it. It reports whether it reached the end.
// A long or slow body does not fail the check.
func DrainBody(resp *http.Response) (complete bool) {
	defer resp.Body.Close()
	_, err := io.CopyN(io.Discard, resp.Body, maxBodySize)
	return err == io.EOF
}
