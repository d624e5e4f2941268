package client

import (
	"encoding/json"
	"fmt"
	"mime"
	"net/http"
	"strings"
	"unicode"
)

// Problem is the error for a request that the server rejected. It holds the server's RFC 9457 problem document.
type Problem struct {
	Type   string `json:"type,omitempty"`
	Title  string `json:"title"`
	Status int    `json:"status"` // The HTTP status code.
	Detail string `json:"detail"` // Safe to print on a terminal.
	Server string `json:"-"`      // The URL of the server that rejected the request.

	// Field is the name of the field or query parameter that has an invalid value, if the server can tell.
	Field  string    `json:"field,omitempty"`
	Errors []Mistake `json:"errors,omitempty"` // The individual errors, for a request body that can have several.

	isFromGateway bool // The response was JSON, but no problem document.
}

// Mistake is one validation error in a request body.
type Mistake struct {
	Pointer string `json:"pointer"` // An RFC 6901 JSON pointer to the value.
	Detail  string `json:"detail"`  // Safe to print on a terminal.
}

func (p *Problem) Error() string { return p.Detail }

// These are the media types that the API uses.
const (
	mediaJSON    = "application/json"
	mediaProblem = "application/problem+json"
	mediaEvents  = "text/event-stream"
	mediaText    = "text/plain"
)

func mediaType(resp *http.Response) string {
	media, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	return media
}

// responseError returns the error for a response that is not the requested document. The error is a *Problem if the
// response came from the API. If it has no detail, the status describes it.
func responseError(server string, resp *http.Response, body []byte) error {
	media := mediaType(resp)
	isJSON := media == mediaProblem || media == mediaJSON
	if resp.StatusCode/100 == 2 || !isJSON {
		return nonAPIError(server, resp, body)
	}
	p := &Problem{}
	if media != mediaProblem || json.Unmarshal(body, p) != nil || p.Detail == "" {
		*p = Problem{
			Title:  http.StatusText(resp.StatusCode),
			Detail: fmt.Sprintf("%s answered %s and did not say why", server, resp.Status),

			isFromGateway: true,
		}
	}
	p.Status, p.Server, p.Detail = resp.StatusCode, server, Printable(p.Detail)
	for i := range p.Errors {
		p.Errors[i].Detail = Printable(p.Errors[i].Detail)
	}
	return p
}

// Printable replaces control characters with a dot, so that text from the network cannot control a terminal. It keeps
// the joiners and tag characters that Persian, Hindi and emoji need.
func Printable(s string) string {
	return strings.Map(func(r rune) rune {
		isJoiner := r == '\u200c' || r == '\u200d'
		isTag := r >= 0xe0020 && r <= 0xe007f
		if !unicode.IsPrint(r) && !isJoiner && !isTag {
			return '·'
		}
		return r
	}, s)
}
