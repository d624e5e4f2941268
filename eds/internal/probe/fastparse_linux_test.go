package probe

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/uuid"
)

const idLine = "X-Rollcall-Id: 5f0c0e0a-8d3c-4b0e-9a57-0f4f3f0f6c11\r\n"

var sentAnswers = map[string]bool{ // whether it is read without net/http
	"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n" + idLine + "\r\nok\n":        true,
	"HTTP/1.1 503 Service Unavailable\r\ncontent-length: 0\r\n\r\n":         true,
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX-Rollcall-Id: none\r\n\r\nok": true,
	"HTTP/1.1 200 OK\r\n\r\n": false, // ends with the connection
	"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok":                false,
	"HTTP/1.0 200 OK\r\nContent-Length: 2\r\n\r\nok":                                     false,
	"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n":          false,
	"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok":        false,
	"HTTP/1.1 204 No Content\r\n\r\n":                                                    false,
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

func TestPlainAnswersAreReadWithoutHTTPs(t *testing.T) {
	for text, want := range sentAnswers {
		if _, _, ok := parseSimpleResponse([]byte(text)); ok != want {
			t.Errorf("%q: %t", text, ok)
		}
	}
}

// Whatever an endpoint sends is understood as net/http understands it.
func FuzzAnswersAreReadAsHTTPDoes(f *testing.F) {
	for text := range sentAnswers {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		status, id, plain := parseSimpleResponse(b)
		if !plain {
			return // net/http reads it
		}
		if got, want := []parsedResponse{{status < 300, id}}, parseAll(b); !slices.Equal(got, want) {
			t.Errorf("%q: %v, want %v", b, got, want)
		}
	})
}
