package api

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/stream"
)

const (
	// Heartbeats on idle streams reveal broken connections. Released versions of package client expect this interval, and
	// close a stream after three missing heartbeats.
	heartbeatInterval  = 15 * time.Second
	streamWriteTimeout = 10 * time.Second // Time allowed for the client to receive one write.
)

// streamEvents handles GET /events. It sends server-sent events until the client disconnects or falls behind, or the
// server stops. The server's request timeouts do not apply.
func (a *apiHandler) streamEvents(w http.ResponseWriter, r *http.Request) error {
	if _, err := readQuery(r); err != nil {
		return err
	}
	reader, err := a.Events(r.Header.Get("Last-Event-ID"))
	if err != nil {
		return err
	}
	defer reader.Close()
	if err := http.NewResponseController(w).SetReadDeadline(time.Time{}); err != nil {
		return fmt.Errorf("stream events: %w", err)
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // Without this, nginx buffers the events.
	out := stream.New(w, r, streamWriteTimeout)
	// A line that starts with a colon is a comment, here and in the heartbeat. The retry field tells the client to
	// reconnect after 1000 ms.
	if !tryWrite(out, []byte(": rollcall\nretry: 1000\n\n")) {
		return nil
	}
	beat := time.NewTicker(heartbeatInterval)
	defer beat.Stop()
	for {
		var b []byte
		select {
		case <-r.Context().Done():
			return nil
		case <-reader.Done():
			return nil
		case <-beat.C:
			b = []byte(":\n\n")
		case <-reader.More():
			taken, err := reader.Take()
			if err != nil { // The client will reconnect and receive a reset event.
				return nil
			}
			b = encodeEvents(taken)
		}
		if !tryWrite(out, b) {
			return nil
		}
	}
}

func tryWrite(w io.Writer, b []byte) bool {
	_, err := w.Write(b)
	return err == nil
}

// encodeEvents formats events as specified in section 9.2.5 of the HTML standard. The data is compact JSON, so it
// contains no line breaks.
func encodeEvents(taken []events.Event) []byte {
	var b bytes.Buffer
	for _, e := range taken {
		if e.ID != "" {
			fmt.Fprintf(&b, "id: %s\n", e.ID)
		}
		fmt.Fprintf(&b, "event: %s\ndata: %s\n\n", e.Kind, e.Data)
	}
	return b.Bytes()
}
