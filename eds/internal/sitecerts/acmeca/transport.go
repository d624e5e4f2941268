package acmeca

import (
	"bytes"
	"io"
	"net/http"
	"strconv"
	"time"
)

const maxResponseSize = 1 << 20 // In bytes.

// noResponse is the status of a request that has failed in the network.
const noResponse = 0

// politeTransport obeys the CA's Retry-After, which package acme neither does for errors nor reports. Once the CA has
// asked for a pause, the transport repeats that response instead of sending requests. It is not safe for concurrent use.
type politeTransport struct {
	next       http.RoundTripper
	responses  int // How many responses the CA has sent.
	lastStatus int // The HTTP status of the latest request.
	retryAfter time.Time
	refusal    http.Response // The response that has set retryAfter.
	body       []byte        // Its body.
}

// RoundTrip implements http.RoundTripper.
func (t *politeTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().Before(t.retryAfter) {
		repeated := t.refusal
		repeated.Body = io.NopCloser(bytes.NewReader(t.body))
		return &repeated, nil
	}
	t.lastStatus = noResponse
	resp, err := t.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize))
	if err != nil {
		return nil, err
	}
	t.responses++
	t.lastStatus = resp.StatusCode
	buffered := *resp
	buffered.Body = io.NopCloser(bytes.NewReader(body))
	if resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode == http.StatusServiceUnavailable {
		t.retryAfter = parseRetryAfter(resp.Header.Get("Retry-After"), time.Now())
		t.refusal = buffered
		t.body = body
	}
	return &buffered, nil
}

// parseRetryAfter reads a number of seconds or a date. It returns the zero time for anything else.
func parseRetryAfter(value string, now time.Time) time.Time {
	if seconds, err := strconv.ParseInt(value, 10, 32); err == nil {
		return now.Add(time.Duration(seconds) * time.Second)
	}
	date, _ := http.ParseTime(value)
	return date
}
