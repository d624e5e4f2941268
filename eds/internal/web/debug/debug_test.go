package debug

import (
	_ "expvar"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	_ "net/http/pprof"
	"testing"

	"google.golang.org/grpc"
	channelzv1 "google.golang.org/grpc/channelz/grpc_channelz_v1"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

func TestProfilesAndChannelzAreServedToThisMachine(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := NewServer(middleware.Options{Logger: slog.New(slog.DiscardHandler)})
	go func() { _ = server.Serve(lis) }()
	t.Cleanup(func() { _ = server.Close() })
	for host, want := range map[string]int{"": 200, "evil.example": 421} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+lis.Addr().String()+"/debug/pprof/goroutine?debug=1", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = host
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("host %q: status %d, want %d", host, resp.StatusCode, want)
		}
	}
	conn, err := grpc.NewClient(lis.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	got, err := channelzv1.NewChannelzClient(conn).GetServers(t.Context(), &channelzv1.GetServersRequest{})
	if err != nil || len(got.GetServer()) == 0 {
		t.Errorf("channelz: %v, %v", got, err)
	}
}

func TestProgramsOtherHandlersAreNotServed(t *testing.T) {
	server := NewServer(middleware.Options{Logger: slog.New(slog.DiscardHandler)})
	response := httptest.NewRecorder()
	server.Handler.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/debug/vars", nil))
	if response.Code != http.StatusNotFound {
		t.Errorf("status %d, want 404", response.Code)
	}
}
