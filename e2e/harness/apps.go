package harness

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// PythonServer is an application that does not know rollcall. It answers every path, but fails /health while the file
// "sick" exists.
const PythonServer = `
import http.server, os, sys
class H(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    def do_GET(self):
        sick = self.path == "/health" and os.path.exists("sick")
        body = b"python"
        self.send_response(500 if sick else 200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)
    def log_message(self, *args): pass
http.server.ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), H).serve_forever()
`

// WritePythonApp writes [PythonServer] to app.py in a new directory, and returns that directory and a free port.
func (h *Fleet) WritePythonApp() (dir, port string) {
	h.T.Helper()
	dir, port = h.T.TempDir(), strconv.Itoa(FreePort(h.T))
	must.NoError(h.T, os.WriteFile(filepath.Join(dir, "app.py"), []byte(PythonServer), 0o600))
	return dir, port
}

// RunPythonApp starts [PythonServer] under rollcall run. It responds with an ID, as an upstream does.
func (h *Fleet) RunPythonApp() *localfleet.Upstream {
	h.T.Helper()
	dir, port := h.T.TempDir(), FreePort(h.T)
	id := uuid.NewString()
	app := strings.ReplaceAll(PythonServer, `b"python"`, "sys.argv[2].encode()")
	must.NoError(h.T, os.WriteFile(filepath.Join(dir, "app.py"), []byte(app), 0o600))
	p := h.StartRollcall(dir, "run", "--service", h.Service, "--port", strconv.Itoa(port), "--health", "/health",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool, "--", "python3", "app.py", strconv.Itoa(port), id)
	return &localfleet.Upstream{Process: p, Port: port, ID: id}
}

// AddUnregisteredApp starts an HTTP server that does not register itself.
func (h *Fleet) AddUnregisteredApp() *localfleet.Upstream {
	h.T.Helper()
	app, err := scenarios.StartProgram(Context(h.T), h.Local, FreePort(h.T))
	if app != nil {
		h.T.Cleanup(app.Kill)
	}
	return must.Get(app, err)(h.T)
}

// Webhook receives an EDS server's notifications.
type Webhook struct {
	t      *testing.T
	URL    string
	bodies chan string
	Others []string // The notifications that Await has skipped.
}

// NewWebhook starts a Webhook on loopback.
func NewWebhook(t *testing.T) *Webhook {
	t.Helper()
	w := &Webhook{t: t, bodies: make(chan string, 100)}
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		w.bodies <- string(b)
	}))
	t.Cleanup(srv.Close)
	w.URL = srv.URL
	return w
}

// Await waits for a notification that contains all the parts.
func (w *Webhook) Await(parts ...string) (body string) {
	w.t.Helper()
	for late := time.After(Timeout); ; {
		select {
		case body = <-w.bodies:
			if ContainsAll(body, parts) {
				return body
			}
			w.Others = append(w.Others, body)
		case <-late:
			w.t.Fatalf("the webhook is not told %q, only %q", parts, w.Others)
		}
	}
}
