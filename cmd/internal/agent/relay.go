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

// So many requests are passed on at a time. Together they are fewer than an EDS server takes from one machine, and programs that
// read leave room for those that register.
const (
	registeringMost = 650
	readingMost     = 300
)

const (
	answerWait = 30 * time.Second       // for a program to read each part of its answer
	serverWait = 500 * time.Millisecond // for another EDS server to hear the agent
)

// relay passes on what programs of the machine ask, to the EDS server that hears the agent, and through the same tunnel.
type relay struct {
	ctx                  context.Context // of the agent: requests that stay open end with it
	logger               *slog.Logger
	pages                *regapi.Pages
	registering, reading *semaphore.Weighted
	server               atomic.Pointer[server]
}

// server is an EDS server, or the reason why there is none.
type server struct {
	http.Handler
	transport *http.Transport // nil: there is none
	over      chan struct{}   // closed once another one has its place
}

func newRelay(ctx context.Context, logger *slog.Logger) *relay {
	r := &relay{
		ctx: ctx, logger: logger, pages: regapi.NewPages(netip.Addr{}, nil),
		registering: semaphore.NewWeighted(registeringMost), reading: semaphore.NewWeighted(readingMost),
	}
	r.unheard(errNoServer)
	return r
}

// take has s answer from now on. It has one caller at a time.
func (r *relay) take(s *server) {
	s.over = make(chan struct{})
	if old := r.server.Swap(s); old != nil {
		close(old.over)
	}
}

// unheard has programs come again: no EDS server hears the agent.
func (r *relay) unheard(why error) {
	r.take(&server{Handler: http.HandlerFunc(func(w http.ResponseWriter, asked *http.Request) {
		refuse(w, asked, http.StatusServiceUnavailable, "no EDS server hears the agent of this machine: %v", why)
	})})
}

// heard has programs ask the EDS server at the other end of transport, which knows it as host.
func (r *relay) heard(host string, transport *http.Transport) {
	r.take(&server{transport: transport, Handler: &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, BufferPool: small{}, ErrorLog: slog.NewLogLogger(r.logger.Handler(), slog.LevelDebug),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", host
			here, _ := p.In.Context().Value(http.LocalAddrContextKey).(net.Addr)
			p.Out.Host = cmp.Or(p.In.Host, fmt.Sprint(here)) // where the program is to come back
			for _, own := range []string{"Connection", "Upgrade", "Expect"} {
				p.Out.Header.Del(own) // of the program's connection: Java's client asks for HTTP/2 over it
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
	if (reads || asked.Header.Get("Origin") != "") && !r.pages.Knows(asked.Host) { // programs register by whatever name they know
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
			server.transport.CloseIdleConnections() // this may have been the last request there
		}
	}()
	server.ServeHTTP(patient{w}, asked.WithContext(ctx))
}

// find returns the EDS server that hears the agent. After the end of one, there is another in a moment.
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

// refuse answers as an EDS server would: Consul's clients show text.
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

// lines is an answer that programs read by the line. Where it is cut off, it ends, and they ask again.
type lines struct{ io.ReadCloser }

// Read implements io.Reader.
func (l lines) Read(b []byte) (int, error) {
	n, err := l.ReadCloser.Read(b)
	if err != nil {
		err = io.EOF
	}
	return n, err
}

// patient waits for a program that reads slowly, but not for ever.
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

// Unwrap is for http.ResponseController.
func (p patient) Unwrap() http.ResponseWriter { return p.ResponseWriter }

// small has buffers for answers that mostly have a few lines, and stay open for as long as a program runs.
type small struct{}

// Get implements httputil.BufferPool.
func (small) Get() []byte { return make([]byte, 4<<10) }

// Put implements httputil.BufferPool.
func (small) Put([]byte) {}
