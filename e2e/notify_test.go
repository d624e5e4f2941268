package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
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

// told waits for a message with all parts.
func (w *webhook) told(parts ...string) (body string) {
	w.t.Helper()
	for late := time.After(waitTimeout); ; {
		select {
		case body = <-w.bodies:
			if !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(body, part) }) {
				return body
			}
			w.others = append(w.others, body)
		case <-late:
			w.t.Fatalf("the webhook is not told %q, only %q", parts, w.others)
		}
	}
}

// notifying writes a file of --notify.
func notifying(t *testing.T, yaml string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "notify.yaml")
	must(t, 0, os.WriteFile(path, []byte(yaml), 0o600))
	return path
}

// asks subscribes a client at an EDS server to the service, and acknowledges what it is sent.
func (h *harness) asks(xds string) {
	h.t.Helper()
	stream, request := mustFunc(openEDSStream(h.t.Context(), h.t, xds, nil))(h.t), edsRequest(h.Service)
	must(h.t, 0, stream.Send(request))
	var reading sync.WaitGroup
	reading.Go(func() {
		for {
			r, err := stream.Recv()
			if err != nil {
				return
			}
			request.VersionInfo, request.ResponseNonce = r.GetVersionInfo(), r.GetNonce()
			_ = stream.Send(request) // Recv returns the error
		}
	})
	h.t.Cleanup(reading.Wait)
}

func TestWebhookIsToldOfAServiceWithoutEndpoints(t *testing.T) {
	t.Parallel()
	h, hook := newHarness(t), newWebhook(t)
	h.eds("--notify", notifying(t, "webhook: "+hook.url+"\nfor: 1s"))
	h.asks(h.Addresses.XDS)
	u := h.upstream()
	h.eventually("it is served", func(ctx context.Context) error { return checkServesOne(ctx, h.API) })
	u.Kill()
	hook.told(fmt.Sprintf("FIRING RollcallServiceHasNoEndpoint: %s: 0 of 1 endpoint in service; the last endpoint, 127.0.0.1:%d, has been down for ", h.Service, u.Port))
}
