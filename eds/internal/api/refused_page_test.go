package api

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/config/reload"
)

// The console shows the detail of a rejection to its user.
func TestRejectedConsoleRequestsGetAReadableExplanation(t *testing.T) {
	token, line, err := auth.NewToken(auth.Identity{Name: "vera", Role: auth.Viewer})
	if err != nil {
		t.Fatal(err)
	}
	_, other, err := auth.NewToken(auth.Identity{Name: "viktor", Role: auth.Viewer})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.hub = events.New(events.Options{Overrides: r.store.Active, NewestOverride: r.store.Newest, Clients: r.clients.Connected, MaxReaders: 1})
	r.runHub()
	r.opts.Events = r.hub.Subscribe
	files := &reload.Watcher{Logger: r.opts.Logger}
	authenticator, err := auth.New(auth.Options{TokenFile: file, Files: files})
	if err != nil {
		t.Fatal(err)
	}
	go files.Run(t.Context())
	serve := func(o middleware.Options) string {
		o.Listen, o.Logger = netip.MustParseAddr("127.0.0.1"), r.opts.Logger
		server := httptest.NewServer(middleware.New(New(r.opts), o))
		t.Cleanup(server.Close)
		return server.URL
	}
	get := func(url, path string) *http.Response {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+path, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Authorization", "Bearer "+token)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp
	}
	assertRejected := func(resp *http.Response, status int, sentence string) {
		t.Helper()
		var problem struct{ Detail string }
		err := json.NewDecoder(resp.Body).Decode(&problem)
		if err != nil || resp.StatusCode != status || !strings.Contains(problem.Detail, sentence) || resp.Header.Get("Content-Type") != "application/problem+json" {
			t.Errorf("status %d, %q, %v, want %d %q", resp.StatusCode, problem.Detail, err, status, sentence)
		}
	}

	secured := serve(middleware.Options{Auth: authenticator})
	stream := get(secured, "/events")
	if stream.StatusCode != http.StatusOK {
		t.Fatalf("GET /events: %s", stream.Status)
	}
	assertRejected(get(secured, "/events"), 503, "too many readers of events")

	if err := os.WriteFile(file, []byte(other), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := io.Copy(io.Discard, stream.Body); err != nil { // The stream closes because its token was revoked.
		t.Errorf("the stream failed with %v, want a clean close", err)
	}
	assertRejected(get(secured, "/events"), 401, "token")

	busy := serve(middleware.Options{Rate: 1})
	resp := get(busy, "/status")
	for range 50 { // The limit is one request a second.
		if resp.StatusCode != http.StatusOK {
			break
		}
		resp = get(busy, "/edsservice")
	}
	assertRejected(resp, 429, "too many requests from this address")
}
