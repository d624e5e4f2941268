package api

import (
	"io"
	"net/http"
)

func healthz(w http.ResponseWriter, _ *http.Request) error { return writeText(w, "ok\n") }

// readyz returns 503 until the server has settled, which means that it has finished discovering the fleet.
func (a *apiHandler) readyz(w http.ResponseWriter, _ *http.Request) error {
	if !a.Registry.Snapshot().Knowledge.MayServe() {
		return problemf(http.StatusServiceUnavailable,
			"gossip has not settled, so the list of endpoints may be incomplete")
	}
	return writeText(w, "ready\n")
}

func writeText(w http.ResponseWriter, text string) error {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, text) // This fails only if the client has disconnected.
	return nil
}
