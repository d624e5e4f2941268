package probe

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/uuid"
)

const idLine = "X-Rollcall-Id: 5f0c0e0a-8d3c-4b0e-9a57-0f4f3f0f6c11\r\n"

var sentAnswers = map[string]bool{ // The value says whether the poller can handle the response itself.
	"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n" + idLine + "\r\nok\n":        true,
	"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n":         true,
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX-Rollcall-Id: none\r\n\r\nok": true,
	"HTTP/1.1 200 OK\r\n\r\n": false, // The body ends when the connection closes.
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok":         false,
	"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok":                              false,
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n":   true,
	"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok": false,
	"HTTP/1.1 204 No Content\r\n\r\n":                                             true,
	"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok":                              false,
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n":       false,
	"": false,
	"HTTP/1.1 200 OK\r\nContent-Length: +2\r\n\r\nok":                                    false,
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 3\r\n\r\nok":                false,
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nokHTTP/1.1 200 OK\r\nContent-Length: 2": false,
}

type parsedResponse struct {
	good bool
	id   uuid.UUID
}

func parseAll(b []byte) (all []parsedResponse) {
	readResponses(bytes.NewReader(b), func(good bool, id uuid.UUID, whole bool) bool {
		if whole {
			all = append(all, parsedResponse{good, id})
		}
		return true
	})
	return all
}

func TestFastPathParserAcceptsOnlyCompleteHTTPResponses(t *testing.T) {
	for text, want := range sentAnswers {
		if _, _, ok := parseWholeResponse([]byte(text)); ok != want {
			t.Errorf("parseWholeResponse(%q) returned ok = %t, want the opposite", text, ok)
		}
	}
}

// The poller and the fallback goroutine must reach the same result.
func FuzzAnswersAreReadAsHTTPDoes(f *testing.F) {
	for text := range sentAnswers {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		good, id, whole := parseWholeResponse(b)
		if !whole {
			return // The fallback goroutine reads it.
		}
		if got, want := []parsedResponse{{good, id}}, parseAll(b); !slices.Equal(got, want) {
			t.Errorf("the poller parsed %q as %v, want %v", b, got, want)
		}
	})
}
