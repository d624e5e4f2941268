package status

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// awaitEventReaders waits until n clients read events.
func awaitEventReaders(h *harness.Fleet, want float64) {
	h.T.Helper()
	h.Eventually("readers of events", func(ctx context.Context) error {
		got, err := harness.Metric(ctx, h.API, "rollcall_event_readers")
		if err == nil && got != want {
			err = fmt.Errorf("there are %v, want %v", got, want)
		}
		return err
	})
}

// openStalledReader requests events with a tiny buffer, and reads none.
func openStalledReader(h *harness.Fleet) net.Conn {
	h.T.Helper()
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		control := c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 4096) })
		return errors.Join(err, control)
	}}
	conn := must.Get(dialer.DialContext(harness.Context(h.T), "tcp", h.Addresses.HTTP))(h.T)
	h.T.Cleanup(func() { _ = conn.Close() })
	must.Get(fmt.Fprintf(conn, "GET /events HTTP/1.1\r\nHost: %s\r\n\r\n", h.Addresses.HTTP))(h.T)
	return conn
}

// Readers that do not read are disconnected. Meanwhile others receive all events, and writes are
// answered without delay.
func TestReadersThatReadNothingAreDisconnectedAndDelayNoOther(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--http-rate", "0")
	const many, hosts = 50, 1000
	hears := h.SubscribeEvents("")
	deaf := make([]net.Conn, many)
	for i := range deaf {
		deaf[i] = openStalledReader(h)
	}
	awaitEventReaders(h, 1+many)
	memory := func() float64 {
		return must.Get(harness.Metric(harness.Context(t), h.API, "process_resident_memory_bytes"))(t)
	}
	before := memory()

	list := listOf(hosts)
	var heard []harness.Event
	var slowest time.Duration
	for began, left := time.Now(), 1.0+many; left > 1; {
		if time.Since(began) > 3*harness.Timeout { // the kernel takes megabytes for each first
			t.Fatalf("after %d events there are still %v readers", len(heard), left)
		}
		for _, step := range []struct {
			status       int
			method, body string
		}{{http.StatusCreated, "POST", list}, {http.StatusNoContent, "DELETE", ""}} {
			h.Request(step.status, step.method, "/edsservice/large", step.body)
			for range 1 + hosts { // the list and its hosts
				heard = append(heard, hears.Next(t))
			}
		}
		asked := time.Now()
		h.RequestOverride(200, "PATCH", "10.0.0.1:80", fmt.Sprintf(`{"load_balancing_weight":%d}`, 1+len(heard)%1000))
		slowest = max(slowest, time.Since(asked))
		heard = append(heard, hears.Next(t))
		left = must.Get(harness.Metric(harness.Context(t), h.API, "rollcall_event_readers"))(t)
		time.Sleep(100 * time.Millisecond) // Pacing the writes leaves CPU time for the tests that run in parallel.
	}
	consecutive(t, heard)
	grown := memory() - before
	t.Logf("%d events, the slowest write took %s, %.1f MB more", len(heard), slowest, grown/1e6)
	if slowest > 5*time.Second || grown > 200<<20 {
		t.Error("that is too much")
	}
	for _, conn := range deaf {
		_ = conn.SetReadDeadline(time.Now().Add(harness.Timeout))
		if _, err := io.Copy(io.Discard, bufio.NewReader(conn)); errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatal("a connection was not closed")
		}
	}
}
