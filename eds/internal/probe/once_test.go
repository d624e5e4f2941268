package probe

import (
	"io"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

func TestHealthCheckErrorOmitsTheQueryStringAndTheResponseText(t *testing.T) {
	const asked = "GET http://10.0.0.7:80/healthz "
	for answer, want := range map[string]string{
		"HTTP/1.1 503 a word of the program\r\n\r\n":                                    "answers 503 Service Unavailable",
		"HTTP/1.1 599 another\r\n\r\n":                                                  "answers 599",
		"HTTP/1.1 200 " + strings.Repeat("x", healthcheck.MaxResponseSize) + "\r\n\r\n": "did not respond in time",
	} {
		conn := struct {
			io.Reader
			io.Writer
		}{strings.NewReader(answer), io.Discard}
		if err := checkHTTPHealth(conn, "10.0.0.7:80", "/healthz?key=secret"); err == nil || err.Error() != asked+want {
			t.Errorf("for the response %.30q, the error is %.100v, want %q", answer, err, asked+want)
		}
	}
}
