package api

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/rollcall-fleet/rollcall/eds/internal/history/events"
)

// listen opens the stream of events. The channel closes when the stream ends.
func (r *rig) listen(ctx context.Context, url, lastID string) (lines <-chan string, status int) {
	r.Helper()
	req, err := http.NewRequestWithContext(ctx, "GET", url+"/events", http.NoBody)
	if err != nil {
		r.Fatal(err)
	}
	if lastID != "" {
		req.Header.Set("Last-Event-ID", lastID)
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		r.Fatal(err)
	}
	c := make(chan string)
	go func() {
		defer close(c)
		defer resp.Body.Close()
		for scanner := bufio.NewScanner(resp.Body); scanner.Scan(); {
			c <- scanner.Text()
		}
	}()
	return c, resp.StatusCode
}

// runHub starts the rig's hub until the test ends.
func (r *rig) runHub() {
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.hub.Run(ctx)
	}()
	r.Cleanup(func() {
		stop()
		<-done
	})
}

// expect reads up to the next line with the prefix, and returns the rest of that line.
func (r *rig) expect(lines <-chan string, prefix string) string {
	r.Helper()
	for {
		select {
		case line, ok := <-lines:
			if rest, found := strings.CutPrefix(line, prefix); found {
				return rest
			}
			if !ok {
				r.Fatalf("the stream ended before %q", prefix)
			}
		case <-time.After(20 * time.Second):
			r.Fatalf("no line %q", prefix)
		}
	}
}

func TestEventStreamOutlivesHTTPTimeoutsAndClosesOnShutdown(t *testing.T) {
	// The rig starts some of its goroutines asynchronously, so the check begins before it and ends after its cleanup.
	existing := goleak.IgnoreCurrent()
	t.Cleanup(func() { goleak.VerifyNone(t, existing) })
	r := newRig(t)
	server := httptest.NewUnstartedServer(New(r.opts))
	const limit = time.Second // This is enough to send a request, even on a busy machine.
	server.Config.ReadTimeout, server.Config.WriteTimeout = limit, limit
	server.Config.RegisterOnShutdown(r.hub.Close)
	server.Start()
	defer server.Close()
	defer http.DefaultTransport.(*http.Transport).CloseIdleConnections()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	done := make(chan struct{})
	go func() {
		defer close(done)
		r.hub.Run(ctx)
	}()
	lines, _ := r.listen(t.Context(), server.URL, "")
	r.expect(lines, ": rollcall")
	time.Sleep(limit + 100*time.Millisecond) // The stream must outlive the server's read and write timeouts.
	r.hub.Update(r.registry.Snapshot())
	id := r.expect(lines, "id: ")
	if kind := r.expect(lines, "event: "); kind != "member" {
		t.Errorf("the first event is %q, want member", kind)
	}
	if data := r.expect(lines, "data: "); !strings.HasPrefix(data, `{"change":"added"`) {
		t.Errorf("the event's data is %s, want an added member", data)
	}
	again, _ := r.listen(t.Context(), server.URL, id)
	if next := r.expect(again, "id: "); next == id {
		t.Errorf("event %s was sent again after the stream resumed", id)
	}
	foreign, _ := r.listen(t.Context(), server.URL, "ffff-1")
	if kind := r.expect(foreign, "event: "); kind != "reset" {
		t.Errorf("with another server's event ID, the first event is %q, want reset", kind)
	}

	began := time.Now()
	if err := server.Config.Shutdown(t.Context()); err != nil || time.Since(began) > 5*time.Second {
		t.Errorf("shutdown took %v: %v", time.Since(began), err)
	}
	for _, stream := range []<-chan string{lines, again, foreign} {
		for range stream { // The loop exits when the stream closes.
		}
	}
	stop()
	<-done
}

func TestCreatingAnOverrideEmitsAnEvent(t *testing.T) {
	r := newRig(t)
	r.runHub()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	lines, _ := r.listen(ctx, r.url, "")
	r.expect(lines, ": rollcall")
	r.mustMergePatch(200, "PATCH", hostByID, `{"state":"drain","reason":"disk"}`)
	r.hub.Update(r.registry.Snapshot())
	r.expect(lines, "event: override")
	if data := r.expect(lines, "data: "); !strings.Contains(data, `"state":"drain"`) || !strings.Contains(data, `"reason":"disk"`) {
		t.Errorf("the event's data is %s, want the drain and its reason", data)
	}
	r.expect(lines, "event: endpoint")
}

func TestEventStreamRejectsSubscribersOverTheConnectionLimit(t *testing.T) {
	r := newRig(t)
	for range events.DefaultMaxReaders {
		if _, err := r.hub.Subscribe(""); err != nil {
			t.Fatal(err)
		}
	}
	r.openAPIChecker()(apiCall{503, "GET", "/events", ""})
	r.hub.Close()
	r.openAPIChecker()(apiCall{503, "GET", "/events", ""})
	r.openAPIChecker()(apiCall{400, "GET", "/events?since=1", ""})
}

// deadlineRecorder is a ResponseRecorder that accepts deadlines and ignores them.
type deadlineRecorder struct{ *httptest.ResponseRecorder }

func (deadlineRecorder) SetReadDeadline(time.Time) error  { return nil }
func (deadlineRecorder) SetWriteDeadline(time.Time) error { return nil }

func TestIdleEventStreamSendsHeartbeats(t *testing.T) {
	r := newRig(t)
	synctest.Test(t, func(t *testing.T) {
		r.opts.Events = events.New(events.Options{}).Subscribe
		ctx, stop := context.WithTimeout(t.Context(), 2*heartbeatInterval+time.Second)
		defer stop()
		w := deadlineRecorder{httptest.NewRecorder()}
		New(r.opts).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "GET", "/events", http.NoBody))
		if n := strings.Count(w.Body.String(), "\n:\n\n"); n != 1 && n != 2 {
			t.Errorf("the stream has %d heartbeat comments, want 1 or 2: %q", n, w.Body)
		}
	})
}

// poll asks for the endpoints of myservice as an Envoy that has a version, and returns the new one.
func (r *rig) poll(version string) string {
	r.Helper()
	got := r.do("POST", "/v3/discovery:endpoints", `{"version_info":"`+version+`","node":{"id":"edge-1"},"resource_names":["myservice"]}`)
	if got.status == http.StatusNotModified {
		return version
	}
	var answer struct {
		Version string `json:"version_info"`
	}
	if err := json.Unmarshal([]byte(got.body), &answer); err != nil {
		r.Fatal(err)
	}
	return answer.Version
}

func TestProgressEventsReportWhichClientsHaveAckedAChange(t *testing.T) {
	r := newRig(t)
	r.runHub()
	first := r.poll("")
	r.poll(first)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	lines, _ := r.listen(ctx, r.url, "")
	r.expect(lines, ": rollcall")
	r.must(201, "POST", "/edsservice/myservice", payload)
	r.discovery.Update(r.registry.Snapshot())
	const done = `{"service":"myservice","have":1,"of":1,"behind":[]}`
	for _, want := range []string{`{"service":"myservice","have":0,"of":1,"behind":["edge-1"]}`, done} {
		r.expect(lines, "event: progress")
		got := r.expect(lines, "data: ")
		if got == done && want != done { // This event is for the previous change, which the hub may report late.
			r.expect(lines, "event: progress")
			got = r.expect(lines, "data: ")
		}
		if got != want {
			t.Errorf("the progress is %s, want %s", got, want)
		}
		r.poll(r.poll(first))
	}
}
