package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// writeEvents answers with events and closes the connection.
func writeEvents(w http.ResponseWriter, events string) {
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = io.WriteString(w, events)
}

var errEnough = errors.New("enough")

// collectEvents calls Follow until it has received n events.
func collectEvents(t *testing.T, c *Client, n int) ([]string, error) {
	t.Helper()
	var received []string
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	err := c.Follow(ctx, Listener{Event: func(e Event) error {
		if received = append(received, strings.TrimSpace(e.Name+" "+e.ID)); len(received) == n {
			return errEnough
		}
		return nil
	}})
	return received, err
}

func TestEventStreamResumesFromTheLastEventID(t *testing.T) {
	var asked []string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		last := r.Header.Get("Last-Event-ID")
		asked = append(asked, last)
		writeEvents(w, fmt.Sprintf("id: %s1\nevent: member\ndata: {}\n\n", last))
	}))
	received, err := collectEvents(t, c, 3)
	if want := []string{"reset", "member 1", "member 11"}; !errors.Is(err, errEnough) || !reflect.DeepEqual(received, want) {
		t.Errorf("received %q, %v, want a reset and two member events", received, err)
	}
	if want := []string{"", "1"}; !reflect.DeepEqual(asked, want) {
		t.Errorf("the Last-Event-ID headers are %q, want none and then 1", asked)
	}
}

func TestClosedEventStreamIsNotReportedAsAWrongPort(t *testing.T) {
	for how, end := range map[string]func(){"cleanly": func() {}, "cut off": func() { panic(http.ErrAbortHandler) }} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
			writeEvents(w, "id: 1\nevent: member\ndata: {}\n\n")
			w.(http.Flusher).Flush()
			end()
		}))
		_, err := (&streamCursor{}).readStream(t.Context(), c, c.servers[0], Listener{Event: func(Event) error { return nil }})
		if !errors.Is(err, ErrUnreachable) || !strings.HasSuffix(err.Error(), "has ended the stream") || strings.Contains(err.Error(), wrongPortHint) {
			t.Errorf("stream ended (%s): got %v, want ErrUnreachable without a hint about the port", how, err)
		}
	}
}

func TestEventStreamEmitsAResetEventAfterServerFailover(t *testing.T) {
	down := false
	first := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		if down {
			w.WriteHeader(503)
			return
		}
		down = true
		writeEvents(w, "id: 7\nevent: member\ndata: {}\n\n")
	})
	asked := "nothing"
	second := serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = r.Header.Get("Last-Event-ID")
		writeEvents(w, "id: b\nevent: guard\ndata: {}\n\n")
	})
	received, err := collectEvents(t, newClient(t, first, second), 4)
	if want := []string{"reset", "member 7", "reset", "guard b"}; !errors.Is(err, errEnough) || !reflect.DeepEqual(received, want) || asked != "" {
		t.Errorf("received %q, %v, and sent Last-Event-ID %q on failover, want a reset and no ID", received, err, asked)
	}
}

func TestEventSubscriptionFailsWithoutRetryingOnStatus404(t *testing.T) {
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) }))
	if p, ok := errors.AsType[*Problem](c.Follow(t.Context(), Listener{})); !ok || p.Status != 404 {
		t.Errorf("Follow returns %+v, want a Problem with status 404", p)
	}
}

func TestEventSubscriptionFailsIfTheResponseIsNotAnEventStream(t *testing.T) {
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") }))
	err := c.Follow(t.Context(), Listener{})
	if !errors.Is(err, ErrNotTheAPI) || !strings.Contains(err.Error(), "200 OK") {
		t.Errorf("Follow returns %v, want ErrNotTheAPI with the status", err)
	}
}

func TestEventStreamEmitsAResetEventAfterATemporaryCallbackError(t *testing.T) {
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		writeEvents(w, "id: 1\nevent: member\ndata: {}\n\n")
	}))
	var received []string
	lost := 0
	err := c.Follow(t.Context(), Listener{
		Event: func(e Event) error {
			if received = append(received, e.Name); len(received) == 4 {
				return errEnough
			}
			if len(received) == 2 {
				return &Problem{Status: 503}
			}
			return nil
		},
		Lost: func(error) { lost++ },
	})
	if want := []string{"reset", "member", "reset", "member"}; !errors.Is(err, errEnough) || !reflect.DeepEqual(received, want) || lost != 1 {
		t.Errorf("received %q with %d calls of Lost and error %v, want a second reset and one call", received, lost, err)
	}
}

// roundTripperFunc answers without a network.
type roundTripperFunc func(*http.Request) (*http.Response, error)

func (f roundTripperFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func TestEventStreamReconnectsAfterTheIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClient(t)
		opened := 0
		c.http.Transport = roundTripperFunc(func(r *http.Request) (*http.Response, error) {
			opened++
			pr, pw := io.Pipe()
			context.AfterFunc(r.Context(), func() { _ = pw.CloseWithError(r.Context().Err()) })
			go func() {
				for range 3 { // The server sends three heartbeats, and then hangs.
					_, _ = io.WriteString(pw, ":\n\n")
					time.Sleep(15 * time.Second)
				}
			}()
			return &http.Response{StatusCode: 200, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: pr}, nil
		})
		begun := time.Now()
		ctx, cancel := context.WithCancel(t.Context())
		var lost error
		err := c.Follow(ctx, Listener{
			Event: func(Event) error {
				if opened == 2 {
					cancel()
				}
				return nil
			},
			Lost: func(err error) { lost = err },
		})
		took := time.Since(begun)
		if !errors.Is(err, context.Canceled) || lost == nil || !strings.Contains(lost.Error(), "timed out waiting for data") || took < 30*time.Second+streamIdleTimeout || took > 31*time.Second+streamIdleTimeout {
			t.Errorf("after %s, Follow returns %v and Lost got %v, want a reconnection at the idle timeout", took, err, lost)
		}
		time.Sleep(time.Minute) // This lets the goroutines of the second stream exit.
	})
}
