package xds

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

func TestStreamWithManyRequestsLogsOnlyConnectAndDisconnectAtInfo(t *testing.T) {
	var log lines
	s := start(t, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	s.Update(settled())
	c := openADS(t, s.conn)
	for i := range 500 {
		c.send(&discoveryv3.DiscoveryRequest{TypeUrl: assignment.TypeURL, ResourceNames: []string{fmt.Sprint("s", i)}})
	}
	c.send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "\n"}, TypeUrl: assignment.TypeURL})
	for { // The invalid last request closes the stream, so all requests have been read by then.
		if _, err := c.recv(); err != nil {
			break
		}
	}
	must(t, s.stop())
	// One line is for the connect, and one for the disconnect.
	if got := log.with("level=INFO", "transport=ads"); len(got) != 2 {
		t.Errorf("logged %d lines for 500 requests, want 2: %q", len(got), got)
	}
}

func TestNodeIDWithControlCharactersIsRefused(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", "10.0.0.1:80")))
	for _, id := range []string{"a\nb", "a\u009bb", "a\x00"} {
		sotw := openADS(t, s.conn)
		sotw.send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: id}, TypeUrl: assignment.TypeURL, ResourceNames: []string{"web"}})
		expectStreamError(t, sotw, codes.InvalidArgument, "control characters")
		delta := openDeltaADS(t, s.conn)
		delta.send(&discoveryv3.DeltaDiscoveryRequest{Node: &corev3.Node{Id: id}, TypeUrl: assignment.TypeURL, ResourceNamesSubscribe: []string{"web"}})
		expectStreamError(t, delta, codes.InvalidArgument, "control characters")
		w := httptest.NewRecorder()
		body := fmt.Sprintf(`{"node":{"id":%s},"resource_names":["web"]}`, strings.ReplaceAll(fmt.Sprintf("%q", id), `\x00`, `\u0000`))
		s.ServeRESTv3(w, httptest.NewRequest(http.MethodPost, "/v3/discovery:endpoints", strings.NewReader(body)))
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "control characters") {
			t.Errorf("node ID %q over REST got %d %s, want 400 that mentions control characters", id, w.Code, w.Body)
		}
	}
}

// Each new stream may claim to be a different client, so the limit applies to the address.
func TestClientLogLinesAreRateLimitedPerAddress(t *testing.T) {
	var log lines
	s := newWithoutDepartures(Options{Logger: log.logger()})
	who := func(peer string) ledger.Identity {
		return ledger.Identity{Node: "envoy", Transport: ledger.TransportADS, Peer: peer}
	}
	for range 2 * clientLogBurst {
		s.logClient(slog.LevelInfo, "client connected", who("10.0.0.1:1"))
	}
	s.logClient(slog.LevelInfo, "client connected", who("10.0.0.2:1"))
	if n := len(log.with("peer=10.0.0.1:1")); n < clientLogBurst || n > clientLogBurst+10*clientLogRate {
		t.Errorf("%d lines are logged at once, want %d", n, clientLogBurst)
	}
	if n := len(log.with("peer=10.0.0.2:1")); n != 1 {
		t.Errorf("%d lines of another address are logged, want 1", n)
	}
}
