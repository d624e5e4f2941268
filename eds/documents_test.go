package eds

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Earlier releases read the first document of a file and ignored the others, so a server with such a file must still start.
func TestMultiDocumentYAMLFailsCheckFilesButOnlyWarnsAtStartup(t *testing.T) {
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
