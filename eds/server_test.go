package eds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/gossip"
)

// startServer runs a server on free ports until the test ends.
func startServer(t *testing.T, opts Options) *server {
	t.Helper()
	free := netip.MustParseAddrPort("127.0.0.1:0")
	opts.HTTP, opts.XDS, opts.Gossip, opts.DataDir = free, free, free, t.TempDir()
	opts.Profile, opts.Logger = gossip.LAN, cmp.Or(opts.Logger, slog.New(slog.DiscardHandler))
	s := newServer(opts)
	t.Cleanup(func() { _ = s.stops.Stop() })
	if err := s.start(); err != nil {
		t.Fatal(err)
	}
	return s
}

// Long polls last longer than the HTTP server may take to stop.
func TestShutdownAnswersOpenLongPollsWithNotModified(t *testing.T) {
	s := startServer(t, Options{})
	poll := func(version string) (status int, body string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+s.resources.http.Addr().String()+"/v3/discovery:endpoints",
			strings.NewReader(fmt.Sprintf(`{"node":{"id":"a"},"resource_names":["web"],"version_info":%q}`, version)))
		if err != nil {
			t.Error(err)
			return 0, ""
		}
		req.Header.Set("x-envoy-expected-rq-timeout-ms", "10000")
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Error(err)
			return 0, ""
		}
		defer resp.Body.Close()
		b, _ := io.ReadAll(resp.Body)
		return resp.StatusCode, string(b)
	}
	var version string
	// The sleep paces a bounded poll.
	for deadline := time.Now().Add(30 * time.Second); version == ""; time.Sleep(10 * time.Millisecond) {
		if _, body := poll(""); strings.Contains(body, `"version_info":"`) {
			_, version, _ = strings.Cut(body, `"version_info":"`)
			version, _, _ = strings.Cut(version, `"`)
		}
		if time.Now().After(deadline) {
			t.Fatal("the server did not settle in time")
		}
	}
	answered := make(chan int, 1)
	go func() {
		status, _ := poll(version)
		answered <- status
	}()
	select {
	case status := <-answered:
		t.Fatalf("the poll returned %d at once, want it to block", status)
	case <-time.After(time.Second): // The server would answer the poll after 5 s.
	}
	stopped := make(chan error, 1)
	go func() { stopped <- s.stops.Stop() }()
	if status := <-answered; status != http.StatusNotModified { // Any other result means that the shutdown aborted the poll.
		t.Errorf("the poll returned %d, want 304", status)
	}
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	http.DefaultClient.CloseIdleConnections()
}

func TestShutdownCompletesWhenTheServerErrorChannelIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(Options{})
		first := errors.New("first failure")
		s.stops.GoServe("first", s.failed, func(context.Context) error { return first })
		synctest.Wait()
		for range cap(s.failed) + 1 {
			s.stops.GoServe("later", s.failed, func(context.Context) error { return errors.New("later failure") })
		}
		if err := s.stops.Stop(); err != nil {
			t.Errorf("stop returned %v, want every server to have stopped", err)
		}
		if err := <-s.failed; !errors.Is(err, first) {
			t.Errorf("the reported error is %v, want %v", err, first)
		}
	})
}
