package agent

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthgrpc "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/healthcheck"
)

func TestAgentRunsGRPCChecksOnLoopback(t *testing.T) {
	server, states := grpc.NewServer(), health.NewServer()
	states.SetServingStatus("down", healthgrpc.HealthCheckResponse_NOT_SERVING)
	healthgrpc.RegisterHealthServer(server, states)
	secure := httptest.NewUnstartedServer(server)
	secure.EnableHTTP2 = true
	secure.StartTLS()
	defer secure.Close()
	plain, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- server.Serve(plain) }()
	defer func() { server.Stop(); <-served }()

	for _, tt := range []struct {
		at   net.Listener
		spec healthcheck.Spec
		want string
	}{
		{plain, healthcheck.Spec{}, "success"},
		{plain, healthcheck.Spec{GRPCService: "down"}, "NOT_SERVING"},
		{plain, healthcheck.Spec{GRPCService: "unknown"}, "gRPC status code 5"},
		{plain, healthcheck.Spec{GRPCUseTLS: true}, "check GRPCUseTLS and TLSSkipVerify"},
		{secure.Listener, healthcheck.Spec{GRPCUseTLS: true, TLSSkipVerify: true}, "success"},
		{secure.Listener, healthcheck.Spec{GRPCUseTLS: true}, "check GRPCUseTLS and TLSSkipVerify"},
	} {
		spec := tt.spec
		spec.Protocol, spec.Host, spec.Timeout = healthcheck.GRPC, "localhost", time.Minute
		spec.Port = netip.MustParseAddrPort(tt.at.Addr().String()).Port()
		got := checkOnLoopback(t.Context(), new(healthcheck.MySQLGuard), spec)
		if !strings.HasSuffix(got.Output, tt.want) || (got.Outcome == healthcheck.Passed) != (tt.want == "success") {
			t.Errorf("%+v: got %+v, want %s", tt.spec, got, tt.want)
		}
	}
}

// The EDS server gives checks on loopback only to senders on the machine, and a proxy's client may be anywhere.
func TestRelayKeepsTheSignsOfAReverseProxy(t *testing.T) {
	eds := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if regapi.IsProxied(req) {
			w.WriteHeader(http.StatusForbidden)
		}
	}))
	defer eds.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r := newRelay(ctx, slog.New(slog.DiscardHandler))
	r.setConnected(eds.Listener.Addr().String(), &http.Transport{DisableKeepAlives: true}, nil)
	for name, forward := range map[string]func(*http.Request){
		"direct":          func(*http.Request) {},
		"X-Forwarded-For": func(req *http.Request) { req.Header.Set("X-Forwarded-For", "192.0.2.8") },
		"Forwarded":       func(req *http.Request) { req.Header.Set("Forwarded", "for=192.0.2.8") },
		"HTTP/1.0":        func(req *http.Request) { req.ProtoMinor = 0 },
	} {
		req := httptest.NewRequestWithContext(ctx, http.MethodPut, "/v1/agent/service/register", strings.NewReader("{}"))
		forward(req)
		w := httptest.NewRecorder()
		if r.ServeHTTP(w, req); (w.Code == http.StatusOK) != (name == "direct") {
			t.Errorf("%s: the status is %d", name, w.Code)
		}
	}
}
