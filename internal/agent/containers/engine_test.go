package containers

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestTheSocketOfTheEngine(t *testing.T) {
	const docker, podman, own = "/var/run/docker.sock", "/run/podman/podman.sock", "/run/user/1000/podman/podman.sock"
	for _, tt := range []struct{ host, runtime, exist, want string }{
		{"unix:///tmp/engine.sock", "", docker, "/tmp/engine.sock"},
		{"tcp://10.0.0.5:2375", "", docker, docker}, // another machine's
		{"", "", docker + " " + podman, docker},
		{"", "/run/user/1000", podman + " " + own, podman},
		{"", "/run/user/1000", own, own},
		{"", "", own, ""},
		{"", "/run/user/1000", "/run/user/1000/docker.sock", "/run/user/1000/docker.sock"},
		{"", "/run/user/1000", "/run/user/1000/docker.sock " + docker, docker},
	} {
		env := map[string]string{"DOCKER_HOST": tt.host, "XDG_RUNTIME_DIR": tt.runtime}
		got := findSocket(func(name string) string { return env[name] }, func(path string) bool { return strings.Contains(" "+tt.exist+" ", " "+path+" ") })
		if got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

func TestSocketIsKnownByThePathWithoutLinks(t *testing.T) {
	dir := t.TempDir()
	if err := os.Symlink(dir, dir+"/link"); err != nil {
		t.Fatal(err)
	}
	for socket, want := range map[string]string{dir + "/link": dir, "/run/is/not/there": "/run/is/not/there", "": ""} {
		if got := ResolveSocket(socket); got != want {
			t.Errorf("that of %q is %q, want %q", socket, got, want)
		}
	}
}

func TestAnEngineMayStartLater(t *testing.T) {
	path := filepath.Join(t.TempDir(), "engine.sock")
	t.Setenv("DOCKER_HOST", "unix://"+path+".other")
	e := newEngineClient(AnySocket)
	var text string
	if err := e.getJSON(t.Context(), "/", nil, 1000, &text); !isEngineDown(err) {
		t.Errorf("without an engine: %v", err)
	}
	t.Setenv("DOCKER_HOST", "unix://"+path)
	serveFixedResponse(t, path, `"well"`)
	if err := e.getJSON(t.Context(), "/", nil, 1000, &text); err != nil || text != "well" {
		t.Errorf("%q, %v", text, err)
	}
}

// serveFixedResponse is an engine with one answer.
func serveFixedResponse(t *testing.T, path, text string) {
	t.Helper()
	serveEngine(t, path, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(text)) })
}

func serveEngine(t *testing.T, path string, h http.HandlerFunc) {
	t.Helper()
	listener, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
}

func TestAnAnswerHasABound(t *testing.T) {
	path := filepath.Join(t.TempDir(), "engine.sock")
	serveFixedResponse(t, path, `"`+strings.Repeat("a", 1000)+`"`)
	e := newEngineClient(path)
	var text string
	if err := e.getJSON(t.Context(), "/", nil, 1002, &text); err != nil || len(text) != 1000 {
		t.Errorf("%d bytes, %v", len(text), err)
	}
	if err := e.getJSON(t.Context(), "/", nil, 1001, &text); err == nil || !strings.Contains(err.Error(), "longer than 1001 bytes") {
		t.Errorf("one byte more than allowed: %v", err)
	}
}

func TestStartOfWhichNoEventComesIsNoticed(t *testing.T) {
	var reads atomic.Int32
	path := filepath.Join(t.TempDir(), "engine.sock")
	serveEngine(t, path, func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasPrefix(r.URL.Path, "/events"):
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		case r.URL.Path == "/containers/json" && reads.Add(1) == 1:
			_, _ = w.Write([]byte(`[]`))
		case r.URL.Path == "/containers/json":
			_, _ = w.Write([]byte(`[{"Id":"web","Labels":{"rollcall.service":"shop"}}]`))
		default:
			_, _ = w.Write([]byte(`{"Id":"web","State":{"Pid":1},"Config":{"Labels":{"rollcall.service":"shop"}}}`))
		}
	})
	f := newWatcher(Options{Socket: path, Address: home.addr, Logger: slog.New(slog.DiscardHandler)})
	f.resyncEvery = 10 * time.Millisecond
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer f.group.Wait()
	defer cancel()
	f.group.Go(func() { f.run(ctx) })
	var table containerTable
	for len(table.rows) == 0 {
		select {
		case change := <-f.changes:
			change(&table)
		case <-ctx.Done():
			t.Fatal("it is never seen")
		}
	}
}
