package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
)

// webhook is a receiver of messages.
type webhook struct {
	t      *testing.T
	url    string
	bodies chan string
	others []string // that the test did not wait for
}

func newWebhook(t *testing.T) *webhook {
	t.Helper()
	w := &webhook{t: t, bodies: make(chan string, 100)}
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		w.bodies <- string(b)
	}))
	t.Cleanup(srv.Close)
	w.url = srv.URL
	return w
}
