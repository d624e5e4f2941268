package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHealthcheckAsksWhereTheServerListens(t *testing.T) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/healthz" {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	plain, secured := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	defer plain.Close()
	defer secured.Close()
	address := func(s *httptest.Server) string { return s.Listener.Addr().String() }
	config := filepath.Join(t.TempDir(), "eds.yaml")
	if err := os.WriteFile(config, []byte("http: "+address(secured)+"\nhttp-cert: eds.pem\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HTTP_PROXY", "http://127.0.0.1:1")
	for _, tt := range []struct {
		line, variable string
		healthy        bool
	}{
		{"eds --http " + address(plain), "", true},
		{"eds", address(plain), true},
		{"eds --http-cert eds.pem", address(secured), true},
		{"eds --config " + config, "", true},
		{"eds --http 127.0.0.1:1", address(plain), false},
		{"eds", address(secured), false},
	} {
		service, err := parseServiceCommand(strings.Fields(tt.line), func(name string) string {
			return map[string]string{"ROLLCALL_HTTP": tt.variable}[name]
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := checkHealthz(t.Context(), service); (err == nil) != tt.healthy {
			t.Errorf("%s with ROLLCALL_HTTP=%s: %v", tt.line, tt.variable, err)
		}
	}
	if _, err := invoke(t, "healthcheck"); err == nil || !strings.Contains(err.Error(), "no EDS server runs") {
		t.Errorf("without a server it says %v", err)
	}
}

func TestHealthcheckFollowsTheIPFlag(t *testing.T) {
	for line, want := range map[string]string{
		"eds --ip 10.0.0.5":                       "https://10.0.0.5:8080/healthz",
		"eds --ip 10.0.0.5 --http 10.0.0.6:8443":  "https://10.0.0.6:8443/healthz",
		"eds --ip 10.0.0.5 --xds-cert server.pem": "http://10.0.0.5:8080/healthz",
	} {
		service, err := parseServiceCommand(strings.Fields(line), func(string) string { return "" })
		if err != nil {
			t.Fatal(err)
		}
		if got, err := healthzURL(serviceFlags{service.Flags()}); got != want {
			t.Errorf("%s: got %q, %v, want %q", line, got, err, want)
		}
	}
}
