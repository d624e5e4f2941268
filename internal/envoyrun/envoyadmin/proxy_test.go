package envoyadmin_test

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
)

func TestProxyPassesOnOnlyReadsForALocalHost(t *testing.T) {
	var reached atomic.Bool
	admin := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { reached.Store(true) }))
	defer admin.Close()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	proxy := envoyadmin.NewProxy("/run/my envoy/admin")
	defer proxy.Close()
	proxy.SetTarget(admin.Listener.Addr().String())
	proxy.Serve(listener)

	const advice = "curl -X POST --unix-socket '/run/my envoy/admin' 'http://localhost/logging?level=debug'"
	for _, tt := range []struct {
		method, host string
		status       int
		text         string
	}{
		{"GET", "127.0.0.1:9901", 200, ""},
		{"GET", "[::1]:9901", 200, ""},
		{"GET", "10.0.0.5", 200, ""},
		{"HEAD", "LocalHost.:9901", 200, ""},
		{"GET", "evil.example:9901", 421, "send localhost"},
		{"GET", "localhost.evil.example", 421, "send localhost"},
		{"GET", "127.0.0.1.evil.example", 421, "send localhost"},
		{"POST", "evil.example", 421, "send localhost"},
		{"POST", "localhost", 403, advice},
		{"PUT", "localhost", 403, advice},
	} {
		req, err := http.NewRequestWithContext(t.Context(), tt.method, "http://"+proxy.Addr()+"/logging?level=debug", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = tt.host
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != tt.status || !strings.Contains(string(text), tt.text) {
			t.Errorf("%s for %s: got %d %q (%v), want %d %q", tt.method, tt.host, resp.StatusCode, text, err, tt.status, tt.text)
		}
		if got, want := reached.Swap(false), tt.status == http.StatusOK; got != want {
			t.Errorf("%s for %s reaches Envoy: %t, want %t", tt.method, tt.host, got, want)
		}
	}
}
