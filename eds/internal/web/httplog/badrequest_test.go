package httplog

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// syncBuffer is a log that can be read while it is written.
type syncBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *syncBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *syncBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}

func TestMalformedHTTPRequestIsLoggedOnce(t *testing.T) {
	const line = "HTTP request could not be read"
	for _, tt := range []struct {
		name, request string
		logged        int
	}{
		{"a cluster name that is not a valid Host", "POST /v3/discovery:endpoints HTTP/1.1\r\nHost: outbound|8080||a b\r\n\r\n", 1},
		{"no Host header", "GET / HTTP/1.1\r\n\r\n", 1},
		{"a good request", "GET / HTTP/1.1\r\nHost: xds_cluster\r\nConnection: close\r\n\r\n", 0},
		{"two good requests", "GET / HTTP/1.1\r\nHost: a\r\n\r\nGET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n", 0},
		{"no request", "", 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var log syncBuffer
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			u := &badRequestLogger{logger: slog.New(slog.NewTextHandler(&log, nil))}
			u.attach(server.Config)
			server.Start()
			for range 3 { // Only the first is logged, because the limit is one line per minute.
				conn, err := net.Dial("tcp", server.Listener.Addr().String())
				if err != nil {
					t.Fatal(err)
				}
				if _, err := fmt.Fprint(conn, tt.request); err != nil {
					t.Fatal(err)
				}
				if err := conn.(*net.TCPConn).CloseWrite(); err != nil {
					t.Fatal(err)
				}
				_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
				if _, err := io.Copy(io.Discard, conn); err != nil {
					t.Fatal(err)
				}
				_ = conn.Close()
			}
			server.Close() // Close waits until the connections are closed.
			if got := strings.Count(log.String(), line); got != tt.logged {
				t.Errorf("logged %d times, want %d: %s", got, tt.logged, log.String())
			}
			if len(u.unhandled) > 0 {
				t.Errorf("%d closed connections are still tracked, want 0", len(u.unhandled))
			}
		})
	}
}

func TestGRPCOnTheHTTPPortIsLogged(t *testing.T) {
	for request, want := range map[string]bool{
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":                          true,
		"POST / HTTP/1.0\r\nContent-Type: application/grpc\r\n\r\n": true,
		"POST / HTTP/1.0\r\nContent-Type: application/json\r\n\r\n": false,
	} {
		var log syncBuffer
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		WarnAboutBadRequests(server.Config, slog.New(slog.NewTextHandler(&log, nil)))
		server.Start()
		t.Cleanup(server.Close)
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
		fmt.Fprint(conn, request)
		_, err = conn.Read(make([]byte, 1))
		_ = conn.Close()
		if err != nil || strings.Contains(log.String(), "xDS port") != want {
			t.Errorf("%q: error %v and log %q, want no error, and a hint only for gRPC", request, err, log.String())
		}
	}
}
