// Command site is an application that a test can break while its health check, /healthz, keeps passing. It listens on
// port 8080, and responds with the ID of the process. POST /mode/MODE selects what happens to requests for /:
//
//	ok     They succeed.
//	fail   They get status 500.
//	hang   They get no response.
//	reset  Their connections are closed.
//	busy   They succeed after 1.5 s. So does the health check, which is too late for rollcall.
//
// A request for /crash makes the process exit with code 3. The other paths stand for traffic that is unusual, but
// no outage.
package main

import (
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
)

type site struct {
	id        string
	mode      atomic.Value
	attempted sync.Map // The IDs of the requests that wait for their retry.
}

func main() {
	s := &site{id: uuid.NewString()}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /mode/{mode}", func(_ http.ResponseWriter, r *http.Request) { s.mode.Store(r.PathValue("mode")) })
	mux.HandleFunc("/{$}", s.serveByMode)
	mux.HandleFunc("/healthz", s.succeed)
	mux.HandleFunc("/after/{delay}", s.succeedAfterDelay)
	mux.HandleFunc("/retry", s.succeedOnRetry)
	mux.HandleFunc("/broken", fail)
	mux.HandleFunc("/crash", func(http.ResponseWriter, *http.Request) { os.Exit(3) })
	mux.HandleFunc("/events", streamEvents)
	mux.HandleFunc("/socket", holdWebSocket)
	server := http.Server{Addr: ":8080", ReadHeaderTimeout: time.Minute, Handler: mux}
	log.Fatal(server.ListenAndServe())
}

func (s *site) serveByMode(w http.ResponseWriter, r *http.Request) {
	switch s.mode.Load() {
	case "fail":
		fail(w, r)
	case "hang":
		<-r.Context().Done()
	case "reset":
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_ = conn.Close()
		}
	default:
		s.succeed(w, r)
	}
}

func (s *site) succeed(w http.ResponseWriter, _ *http.Request) {
	if s.mode.Load() == "busy" {
		time.Sleep(1500 * time.Millisecond)
	}
	_, _ = io.WriteString(w, s.id)
}

func (s *site) succeedAfterDelay(w http.ResponseWriter, r *http.Request) {
	delay, err := time.ParseDuration(r.PathValue("delay"))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	select {
	case <-time.After(delay):
		s.succeed(w, r)
	case <-r.Context().Done():
	}
}

// succeedOnRetry responds with 503 to the first attempt of each request, which the header Call-Id identifies.
func (s *site) succeedOnRetry(w http.ResponseWriter, r *http.Request) {
	id := r.Header.Get("Call-Id")
	if _, isRetry := s.attempted.LoadAndDelete(id); isRetry {
		s.succeed(w, r)
		return
	}
	s.attempted.Store(id, true)
	w.WriteHeader(http.StatusServiceUnavailable)
}

func fail(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }

func streamEvents(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = io.WriteString(w, "data: hello\n\n")
	_ = http.NewResponseController(w).Flush()
	<-r.Context().Done()
}

func holdWebSocket(w http.ResponseWriter, _ *http.Request) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	_, _ = io.Copy(io.Discard, buffered)
}
