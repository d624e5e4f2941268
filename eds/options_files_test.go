package eds

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// problems returns the problems in a server's status, except for the finding that the server has not settled yet.
func problems(t *testing.T, s *server) []client.Finding {
	t.Helper()
	resp, err := http.Get("http://" + s.resources.http.Addr().String() + "/status")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	var report client.Status
	if err := json.NewDecoder(resp.Body).Decode(&report); err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(report.Problems, func(p client.Finding) bool { return p.Kind == string(finding.KindUnsettled) })
}

func TestStatusReportsFilesThatFailToReloadUntilTheyAreFixed(t *testing.T) {
	dir := t.TempDir()
	files := map[string]string{
		filepath.Join(dir, "policy.yaml"): "a: [shop]",
		filepath.Join(dir, "routes.yaml"): "shop: [shop.example.org]",
		filepath.Join(dir, "gossip.key"):  base64.StdEncoding.EncodeToString(bytes.Repeat([]byte{1}, 32)),
	}
	restore := func() {
		for path, text := range files {
			write(t, path, text)
		}
	}
	restore()
	s := startServer(t, Options{
		Access: Access{Policy: filepath.Join(dir, "policy.yaml")}, Trust: Trust{RoutePolicy: filepath.Join(dir, "routes.yaml")}, KeyFile: filepath.Join(dir, "gossip.key"),
	})
	await := func(want int) (found []client.Finding) {
		t.Helper()
		// The sleep paces a bounded poll.
		for deadline := time.Now().Add(30 * time.Second); ; time.Sleep(50 * time.Millisecond) {
			if found = problems(t, s); len(found) == want {
				return found
			}
			if time.Now().After(deadline) {
				t.Fatalf("the status reports %v, want %d problems", found, want)
			}
		}
	}
	for path := range files {
		write(t, path, "")
	}
	found := await(len(files))
	for path := range files {
		if !slices.ContainsFunc(found, func(p client.Finding) bool {
			return p.Kind == string(finding.KindFile) && strings.Contains(p.Text, path)
		}) {
			t.Errorf("%s is missing from the problems %v", path, found)
		}
	}
	restore()
	await(0)
}

func TestEmptyTokenOrPolicyFileFailsValidationButServerStillStarts(t *testing.T) {
	path := filepath.Join(t.TempDir(), "empty")
	write(t, path, "# nothing yet")
	for name, opts := range map[string]Options{
		"tokens": {Access: Access{Tokens: path}}, "policy": {Access: Access{Policy: path}}, "routes": {Trust: Trust{RoutePolicy: path}},
	} {
		if err := opts.CheckFiles(); err == nil || !strings.Contains(err.Error(), path) {
			t.Errorf("%s: CheckFiles returned %v, want an error with the file's path", name, err)
		}
		startServer(t, opts)
	}
	both := Options{Access: Access{Tokens: path, Policy: path}}
	if err := both.CheckFiles(); err == nil || strings.Count(err.Error(), path) != 2 {
		t.Errorf("CheckFiles returned %v, want an error for each of the two options", err)
	}
}

func TestMissingTraceCollectorCAFailsValidationButServerStillStarts(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "ca.pem")
	opts := Options{Traces: "https://127.0.0.1:0"}
	opts.Collector.TLS.PeerCA = missing
	if err := opts.CheckFiles(); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("CheckFiles returned %v, want an error with the missing file's path", err)
	}
	found := problems(t, startServer(t, opts))
	if len(found) != 1 || found[0].Name != missing || !strings.Contains(found[0].Text, "sends no traces") {
		t.Errorf("the problems are %v, want only that the missing file prevents traces", found)
	}
}

// Earlier releases read the first document of a file and ignored the others, so a server with such a file must still start.
func TestMultiDocumentYAMLFailsValidationButOnlyWarnsAtStartup(t *testing.T) {
	write := func(name, text string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text+"\n---\nmore: [a]\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	policy, routes, notify := write("policy", "envoy-1: [web]"), write("routes", "web: [web.test]"), write("notify", "webhook: https://hooks.test")
	var log bytes.Buffer
	s := startServer(t, Options{Access: Access{Policy: policy}, Trust: Trust{RoutePolicy: routes}, Notifications: notify, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))})
	if err := s.stops.Stop(); err != nil {
		t.Error(err)
	}
	for _, o := range []Options{{Access: Access{Policy: policy}}, {Trust: Trust{RoutePolicy: routes}}, {Notifications: notify}} {
		path := o.Access.Policy + o.Trust.RoutePolicy + o.Notifications
		want := path + ": line 3: a second document begins here"
		if err := o.CheckFiles(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("CheckFiles returned %v, want %s", err, want)
		}
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q: %s", want, &log)
		}
	}
}
