package harness

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// Event is a server-sent event.
type Event struct{ ID, Name, Data string }

// EventStream is a reader of GET /events.
type EventStream struct {
	Body  io.ReadCloser
	lines *bufio.Scanner
}

// SubscribeEvents opens a stream of the events after lastID, or of new events if lastID is empty.
func (h *Fleet) SubscribeEvents(lastID string) *EventStream {
	h.T.Helper()
	ctx, cancel := context.WithTimeout(h.T.Context(), 2*Timeout)
	h.T.Cleanup(cancel)
	req := must.Get(http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.Addresses.HTTP+"/events", http.NoBody))(h.T)
	if lastID != "" {
		req.Header.Set("Last-Event-ID", lastID)
	}
	resp := must.Get((&http.Transport{DisableKeepAlives: true}).RoundTrip(req))(h.T)
	if resp.StatusCode != http.StatusOK {
		h.T.Fatalf("GET /events: status %d", resp.StatusCode)
	}
	h.T.Cleanup(func() { _ = resp.Body.Close() })
	s := &EventStream{resp.Body, bufio.NewScanner(resp.Body)}
	s.lines.Buffer(nil, 1<<20)
	if !s.lines.Scan() || s.lines.Text() != ": rollcall" { // No event is missed after this greeting.
		h.T.Fatalf("the stream begins with %q, %v", s.lines.Text(), s.lines.Err())
	}
	return s
}

// Next returns the next event; the test fails if the stream ends before it.
func (s *EventStream) Next(t *testing.T) (e Event) {
	t.Helper()
	for s.lines.Scan() {
		field, value, _ := strings.Cut(s.lines.Text(), ": ")
		switch {
		case field == "id":
			e.ID = value
		case field == "event":
			e.Name = value
		case field == "data":
			e.Data = value
		case field == "" && e.Name != "":
			return e
		}
	}
	t.Fatalf("the stream ended: %v", s.lines.Err())
	return e
}

// Until returns the next event of a kind whose data has each of the parts.
func (s *EventStream) Until(t *testing.T, name string, parts ...string) Event {
	t.Helper()
	for {
		e := s.Next(t)
		if e.Name == name && ContainsAll(e.Data, parts) {
			return e
		}
	}
}
