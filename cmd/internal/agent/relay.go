package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
)

// These limit the requests that are relayed concurrently. Their sum is below an EDS server's limit for one machine.
// Reads have a separate limit so that they cannot crowd out registrations.
const (
	registeringMost = 650
	readingMost     = 300
)

const (
	answerWait = 30 * time.Second       // How long an application may take to read each part of a response.
	serverWait = 500 * time.Millisecond // How long a request waits for the agent to connect to another EDS server.
)

// relay is a reverse proxy that forwards local applications' requests to the EDS server that the agent is connected to,
// through the agent's own tunnel.
type relay struct {
	ctx                  context.Context // The agent's context. Long-running requests are cancelled with it.
	logger               *slog.Logger
	pages                *regapi.Pages
	registering, reading *semaphore.Weighted
	server               atomic.Pointer[server]
}

// relayTarget handles relayed requests. It is either a proxy to an EDS server or a handler that explains why none is
// connected.
type server struct {
	http.Handler
	transport *http.Transport // Nil if no EDS server is connected.
	over      chan struct{}   // Closed when another target replaces this one.
}

func newRelay(ctx context.Context, logger *slog.Logger) *relay {
	r := &relay{
		ctx: ctx, logger: logger, pages: regapi.NewPages(netip.Addr{}, nil),
		registering: semaphore.NewWeighted(registeringMost), reading: semaphore.NewWeighted(readingMost),
	}
	r.unheard(errNoServer)
	return r
}

// setTarget sends all future requests to s. It must not be called concurrently.
func (r *relay) take(s *server) {
	s.over = make(chan struct{})
	if old := r.server.Swap(s); old != nil {
		close(old.over)
	}
}

// setDisconnected makes the relay respond with 503, which tells applications to retry.
func (r *relay) unheard(why error) {
	r.take(&server{Handler: http.HandlerFunc(func(w http.ResponseWriter, asked *http.Request) {
		refuse(w, asked, http.StatusServiceUnavailable, "no EDS server hears the agent of this machine: %v", why)
	})})
}

// setConnected makes the relay forward requests through transport to the EDS server at host.
func (r *relay) heard(host string, transport *http.Transport) {
	r.take(&server{transport: transport, Handler: &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, BufferPool: small{}, ErrorLog: slog.NewLogLogger(r.logger.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", host
			here, _ := p.In.Context().Value(http.LocalAddrContextKey).(net.Addr)
			// The application must send later requests to this address.
			p.Out.Host = cmp.Or(p.In.Host, fmt.Sprint(here))
			for _, own := range []string{"Connection", "Upgrade", "Expect"} {
				// These apply only to the application's own connection. For example, Java's client requests an upgrade
				// to HTTP/2.
				p.Out.Header.Del(own)
			}
		},
		ModifyResponse: func(answer *http.Response) error {
			if strings.HasPrefix(answer.Request.URL.Path, regapi.RegisterPath) {
				answer.Body = lines{answer.Body}
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, asked *http.Request, err error) {
			refuse(w, asked, http.StatusServiceUnavailable, "the EDS server that hears the agent of this machine does not answer: %v", err)
		},
	}})
}

// ServeHTTP implements http.Handler.
func (r *relay) ServeHTTP(w http.ResponseWriter, asked *http.Request) {
	places, reads := r.registering, asked.Method == http.MethodGet || asked.Method == http.MethodHead
	if reads {
		places = r.reading
	}
	// Registrations may use any host name, unless they come from a browser.
	if (reads || asked.Header.Get("Origin") != "") && !r.pages.Knows(asked.Host) {
		refuse(w, asked, http.StatusMisdirectedRequest, "unknown host %q: use 127.0.0.1", regapi.HostOf(asked.Host))
		return
	}
	if err := r.pages.Foreign(asked); err != nil {
		refuse(w, asked, http.StatusForbidden, "pages of other sites may not change anything: %v", err)
		return
	}
	if !places.TryAcquire(1) {
		refuse(w, asked, http.StatusTooManyRequests, "too many requests of this machine are under way: ask again in a second")
		return
	}
	defer places.Release(1)
	ctx, cancel := context.WithCancel(asked.Context())
	defer cancel()
	if reads || asked.URL.Query().Get("hold") == "true" {
		defer context.AfterFunc(r.ctx, cancel)()
	}
	server := r.find(ctx)
	defer func() {
		if server.transport != nil && server != r.server.Load() {
			server.transport.CloseIdleConnections() // This may have been the last request to the old server.
		}
	}()
	server.ServeHTTP(patient{w}, asked.WithContext(ctx))
}

// awaitTarget returns the current target. If no EDS server is connected, it first waits up to failoverTimeout, because
// the agent usually reconnects quickly.
func (r *relay) find(ctx context.Context) *server {
	ctx, cancel := context.WithTimeout(ctx, serverWait)
	defer cancel()
	for {
		s := r.server.Load()
		if s.transport != nil {
			return s
		}
		select {
		case <-s.over:
		case <-ctx.Done():
			return s
		}
	}
}

// writeError writes an error in the same format as an EDS server: plain text for Consul clients, and problem JSON
// otherwise.
func refuse(w http.ResponseWriter, r *http.Request, status int, format string, args ...any) {
	detail := fmt.Sprintf(format, args...)
	if status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
	}
	if regapi.IsConsul(r.URL.EscapedPath()) {
		http.Error(w, detail, status)
		return
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(client.Problem{Title: http.StatusText(status), Status: status, Detail: detail})
}

// eofOnErrorBody turns read errors into EOF. Applications read registration responses line by line and retry when one
// ends, so a broken tunnel should look like a normal end.
type lines struct{ io.ReadCloser }

// Read implements io.Reader.
func (l lines) Read(b []byte) (int, error) {
	n, err := l.ReadCloser.Read(b)
	if err != nil {
		err = io.EOF
	}
	return n, err
}

// deadlineWriter renews the write deadline before each write, so that a response can stay open indefinitely but a
// stalled reader times out.
type patient struct{ http.ResponseWriter }

func (p patient) wait() {
	_ = http.NewResponseController(p.ResponseWriter).SetWriteDeadline(time.Now().Add(answerWait))
}

// WriteHeader implements http.ResponseWriter.
func (p patient) WriteHeader(status int) {
	p.wait()
	p.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (p patient) Write(b []byte) (int, error) {
	p.wait()
	return p.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (p patient) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// smallBufferPool hands out small buffers, because most responses have only a few lines but stay open for as long as
// the application runs.
type small struct{}

// Get implements httputil.BufferPool.
func (small) Get() []byte { return make([]byte, 4<<10) }

// Put implements httputil.BufferPool.
func (small) Put([]byte) {}
