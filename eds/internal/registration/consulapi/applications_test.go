package consulapi

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing/synctest"
	"time"
)

// These stand in for an HTTP status in applications.set.
const (
	refuses = -1
	hangs   = -2
	drops   = -3 // Attempts to connect time out.
)

// applications simulates what listens on the fixture's addresses. Every address answers with status 200 by default.
type applications struct {
	mu       sync.Mutex
	behavior map[string]int
	last     string
}

func (a *applications) set(address string, status int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.behavior == nil {
		a.behavior = make(map[string]int)
	}
	a.behavior[address] = status
}

// lastRequest returns the address and the path of the latest HTTP check.
func (a *applications) lastRequest() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.last
}

func (r *fixture) dial(ctx context.Context, _, address string) (net.Conn, error) {
	r.apps.mu.Lock()
	status := cmp.Or(r.apps.behavior[address], http.StatusOK)
	r.apps.mu.Unlock()
	switch {
	case r.cutOff.Load() || status == drops:
		<-ctx.Done()
		return nil, ctx.Err()
	case r.dead.Load() && !r.reopened.Load(), status == refuses:
		return nil, syscall.ECONNREFUSED
	}
	client, server := net.Pipe()
	go func() { // This ends when the check closes its connection.
		defer server.Close()
		req, err := http.ReadRequest(bufio.NewReader(server))
		if err != nil {
			return
		}
		r.apps.mu.Lock()
		r.apps.last = address + " " + req.RequestURI
		r.apps.mu.Unlock()
		if status != hangs {
			fmt.Fprintf(server, "HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n", status)
		}
		_, _ = io.Copy(io.Discard, server)
	}()
	return client, nil
}

func lookUpTestHost(_ context.Context, _, name string) (addrs []netip.Addr, err error) {
	known := map[string]string{"allowed.test": "10.9.0.1 10.1.0.5", "foreign.test": "10.9.0.1", "own.test": "10.1.0.5 10.0.0.8"}
	for text := range strings.FieldsSeq(known[name]) {
		addrs = append(addrs, netip.MustParseAddr(text))
	}
	return addrs, nil
}

// syncBuffer is a log that a test can read while it is being written.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (b *syncBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *syncBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// check returns a check of the first machine, as /v1/agent/checks shows it.
func (r *fixture) check(id string) checkResponse {
	r.Helper()
	var all map[string]checkResponse
	_, text := r.ask(one, http.MethodGet, "checks", "")
	if err := json.Unmarshal([]byte(text), &all); err != nil {
		r.Fatalf("%v: %s", err, text)
	}
	return all[id]
}

func (r *fixture) wantStatus(id, status string) {
	r.Helper()
	if got := r.check(id); got.Status != status {
		r.Errorf("check %s is %q (%s), want %s", id, got.Status, got.Output, status)
	}
}

// sleep advances the virtual time, and waits for what is due at its end.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
