package console

import (
	"context"
	"encoding/json"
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

	"github.com/chromedp/chromedp"

	"github.com/rollcall-fleet/rollcall/e2e/browser"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

var chromium browser.Shared

func TestMain(m *testing.M) {
	code := m.Run()
	chromium.Stop()
	os.Exit(code)
}

// canned is a browser tab that shows the console, backed by an API whose responses the test sets.
type canned struct {
	t      *testing.T
	server *httptest.Server
	page   *browser.Page

	mu      sync.Mutex
	answers map[string]any // by path, with the query; or "dry run" for all of those
	writes  []string
	changed chan struct{} // closed when an event is to be sent
}

type object = map[string]any

func newCanned(t *testing.T, answers map[string]any) *canned {
	t.Helper()
	prereq.Browser(t)
	c := &canned{t: t, answers: answers, changed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.HandleFunc("/{$}", func(w http.ResponseWriter, r *http.Request) { _ = Page(w, r) })
	mux.Handle(Prefix, Files(http.NotFoundHandler()))
	mux.HandleFunc("/events", c.events)
	mux.HandleFunc("/", c.answer)
	c.server = httptest.NewServer(mux)
	t.Cleanup(c.server.Close)
	page, closeTab, err := chromium.Tab()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { closeTab(); c.server.CloseClientConnections() })
	c.page = page
	return c
}

func (c *canned) answer(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Method != http.MethodGet {
		body, _ := io.ReadAll(r.Body)
		c.writes = append(c.writes, r.Method+" "+r.RequestURI+" "+string(body))
	}
	v, ok := c.answers[strings.TrimPrefix(r.RequestURI, "/")]
	if !ok {
		v, ok = c.answers[strings.TrimPrefix(r.URL.Path, "/")]
	}
	if preview, has := c.answers["dry run"]; has && r.URL.Query().Has("dry_run") {
		v, ok = preview, true
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("ETag", `"1"`)
	if !ok {
		w.WriteHeader(http.StatusNotFound)
		v = object{"detail": r.RequestURI + " is unknown"}
	}
	_ = json.NewEncoder(w).Encode(v)
}

// events sends an event when the stream opens, and another after each call of set.
func (c *canned) events(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	for n := 0; ; n++ {
		c.mu.Lock()
		changed := c.changed
		c.mu.Unlock()
		fmt.Fprintf(w, "id: 1-%d\nevent: client\ndata: {\"change\":\"changed\",\"node\":\"edge\"}\n\n", n)
		_ = http.NewResponseController(w).Flush()
		select {
		case <-changed:
		case <-r.Context().Done():
			return
		}
	}
}

// set changes the response for a path, and sends an event.
func (c *canned) set(path string, v any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.answers[path] = v
	close(c.changed)
	c.changed = make(chan struct{})
}

// wrote waits for a write that contains all these parts.
func (c *canned) wrote(parts ...string) {
	c.t.Helper()
	var writes []string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		c.mu.Lock()
		writes = slices.Clone(c.writes)
		c.mu.Unlock()
		if slices.ContainsFunc(writes, func(w string) bool {
			return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(w, part) })
		}) {
			return
		}
		time.Sleep(50 * time.Millisecond) // This paces the poll.
	}
	c.t.Fatalf("none of the writes has %q: %q", parts, writes)
}

func (c *canned) open(screen string) {
	c.t.Helper()
	if err := c.page.Do(chromedp.Navigate(c.server.URL + "/" + screen)); err != nil {
		c.t.Fatal(err)
	}
}

func (c *canned) until(js string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
	defer cancel()
	if err := c.page.Until(ctx, js); err != nil {
		c.t.Fatal(err)
	}
}

func (c *canned) shows(text string) {
	c.t.Helper()
	c.until(fmt.Sprintf("says(document.body).includes(%q)", text))
}

// read decodes a JSON file in testdata.
func read(t *testing.T, name string) map[string]any {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	var v map[string]any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	return v
}
