package e2e

import (
	"path/filepath"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A server without rollcall. It answers every path, with 500 at /health while the file sick exists.
const pythonServer = `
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

// command starts rollcall in a folder.
func (h *harness) command(dir string, args ...string) *localfleet.Process {
	h.t.Helper()
	p, err := localfleet.Start(localfleet.Command{
		Name: args[0], Path: h.Binary, Dir: dir, Args: args, LogFile: filepath.Join(dir, args[0]+".log"),
	})
	must(h.t, p, err)
	h.t.Cleanup(func() {
		p.Kill()
		if h.t.Failed() {
			h.t.Log(p.Log())
		}
	})
	return p
}
