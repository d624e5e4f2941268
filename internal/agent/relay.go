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
	maxConcurrentWrites = 650
	maxConcurrentReads  = 300
)

const (
	responseWriteTimeout = 30 * time.Second       // How long an application may take to read each part of a response.
	failoverTimeout      = 500 * time.Millisecond // How long a request waits for the agent to connect to another EDS server.
)

// relay is a reverse proxy that lets local applications register through the agent, without credentials of their own.
// It forwards their HTTP requests to the EDS server that the agent is connected to, over the agent's own connection.
//
// The reporter owns that connection, and switches the relay's target whenever it connects or disconnects.
type relay struct {
	ctx                   context.Context // The agent's context. Long-running requests are cancelled with it.
	logger                *slog.Logger
	browserFilter         *regapi.BrowserFilter
	writeSlots, readSlots *semaphore.Weighted
	target                atomic.Pointer[relayTarget]
	holdTimeout           time.Duration // How long a held request waits for an EDS server. See relayhold.go.
	heldOrder             heldOrder
}

// relayTarget handles relayed requests. It is either a proxy to an EDS server or a handler that explains why none is
// connected.
type relayTarget struct {
	http.Handler
	transport *http.Transport // Nil if no EDS server is connected.
	host      string          // The address of the EDS server.
	prove     proveFunc       // Nil if no EDS server is connected.
	replaced  chan struct{}   // Closed when another target replaces this one.
}

func newRelay(ctx context.Context, logger *slog.Logger) *relay {
	r := &relay{
		ctx:           ctx,
		logger:        logger,
		browserFilter: regapi.NewBrowserFilter(netip.Addr{}, nil),
		writeSlots:    semaphore.NewWeighted(maxConcurrentWrites),
		readSlots:     semaphore.NewWeighted(maxConcurrentReads),
		holdTimeout:   defaultHoldTimeout,
	}
	r.setDisconnected(errNoServer)
	return r
}

// setTarget sends all future requests to target. It must not be called concurrently.
func (r *relay) setTarget(target *relayTarget) {
	target.replaced = make(chan struct{})
	if old := r.target.Swap(target); old != nil {
		close(old.replaced)
	}
}

// setDisconnected makes the relay respond with 503, which tells applications to retry.
func (r *relay) setDisconnected(why error) {
	r.setTarget(&relayTarget{Handler: http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		writeError(w, req, http.StatusServiceUnavailable,
			"this machine's agent is not connected to an EDS server: %v", why)
	})})
}

// setConnected makes the relay forward requests through transport to the EDS server at host.
func (r *relay) setConnected(host string, transport *http.Transport, prove proveFunc) {
	r.setTarget(&relayTarget{
		transport: transport,
		host:      host,
		prove:     prove,
		Handler: &httputil.ReverseProxy{
			Transport:     transport,
			FlushInterval: -1,
			BufferPool:    smallBufferPool{},
			ErrorLog:      slog.NewLogLogger(r.logger.Handler(), slog.LevelDebug),
			Rewrite: func(p *httputil.ProxyRequest) {
				p.Out.URL.Scheme, p.Out.URL.Host = "http", host
				localAddr, _ := p.In.Context().Value(http.LocalAddrContextKey).(net.Addr)
				// The application must send later requests to this address.
				p.Out.Host = cmp.Or(p.In.Host, fmt.Sprint(localAddr))
				for _, header := range []string{"Connection", "Upgrade", "Expect"} {
					// These apply only to the application's own connection. For example, Java's client requests an upgrade
					// to HTTP/2.
					p.Out.Header.Del(header)
				}
				// The EDS server limits the checks that a caller behind a reverse proxy may define. Forwarding removes
				// the evidence of such a proxy, so this header restores it.
				if regapi.IsProxied(p.In) {
					p.Out.Header.Set("Via", "1.1 proxy")
				}
			},
			ModifyResponse: func(answer *http.Response) error {
				if strings.HasPrefix(answer.Request.URL.Path, regapi.RegisterPath) {
					answer.Body = eofOnErrorBody{answer.Body}
				}
				if attempt, ok := answer.Request.Context().Value(heldAttemptKey{}).(*heldAttempt); ok {
					attempt.adjustResponse(answer)
				}
				return nil
			},
			ErrorHandler: func(w http.ResponseWriter, req *http.Request, err error) {
				if attempt, ok := req.Context().Value(heldAttemptKey{}).(*heldAttempt); ok && !attempt.isLast {
					attempt.failed = true
					return
				}
				writeError(w, req, http.StatusServiceUnavailable,
					"the EDS server that this machine's agent is connected to does not answer: %v", err)
			},
		},
	})
}

// ServeHTTP implements http.Handler.
func (r *relay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	slots, isRead := r.writeSlots, req.Method == http.MethodGet || req.Method == http.MethodHead
	if isRead {
		slots = r.readSlots
	}
	// Registrations may use any host name, unless they come from a browser.
	if (isRead || req.Header.Get("Origin") != "") && !r.browserFilter.AllowsHost(req.Host) {
		writeError(w, req, http.StatusMisdirectedRequest, "unknown host %q: use 127.0.0.1", regapi.HostOf(req.Host))
		return
	}
	if err := r.browserFilter.CheckOrigin(req); err != nil {
		writeError(w, req, http.StatusForbidden, "pages of other sites may not change anything: %v", err)
		return
	}
	if !slots.TryAcquire(1) {
		writeError(w, req, http.StatusTooManyRequests,
			"too many concurrent requests from this machine: retry in a second")
		return
	}
	defer slots.Release(1)
	if shouldHold(req) {
		r.forwardHeld(w, req)
		return
	}
	ctx, cancel := context.WithCancel(req.Context())
	defer cancel()
	// Reads may be long polls, and a registration with hold=true stays open for as long as its application runs. End
	// those when the agent stops, and let other writes finish.
	if isRead || strings.EqualFold(req.URL.Query().Get("hold"), "true") {
		defer context.AfterFunc(r.ctx, cancel)()
	}
	target := r.awaitTarget(ctx)
	r.proveIfOwn(ctx, target, addressInPath(req))
	r.forward(w, req.WithContext(ctx), target)
}

// forward passes a request to target.
func (r *relay) forward(w http.ResponseWriter, req *http.Request, target *relayTarget) {
	defer r.closeIfReplaced(target)
	target.ServeHTTP(deadlineWriter{w}, req)
}

// closeIfReplaced closes the idle connections of a target that is no longer the current one. Call it after each request,
// which may have been the last one to that EDS server.
func (r *relay) closeIfReplaced(target *relayTarget) {
	if target.transport != nil && target != r.target.Load() {
		target.transport.CloseIdleConnections()
	}
}

// awaitTarget returns the current target. If no EDS server is connected, it first waits up to failoverTimeout, because
// the agent usually reconnects quickly.
func (r *relay) awaitTarget(ctx context.Context) *relayTarget {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	for {
		target := r.target.Load()
		if target.transport != nil {
			return target
		}
		select {
		case <-target.replaced:
		case <-ctx.Done():
			return target
		}
	}
}

// writeError writes an error in the same format as an EDS server: plain text for Consul clients, and problem JSON
// otherwise.
func writeError(w http.ResponseWriter, r *http.Request, status int, format string, args ...any) {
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
type eofOnErrorBody struct{ io.ReadCloser }

// Read implements io.Reader.
func (body eofOnErrorBody) Read(b []byte) (int, error) {
	n, err := body.ReadCloser.Read(b)
	if err != nil {
		err = io.EOF
	}
	return n, err
}

// deadlineWriter renews the write deadline before each write, so that a response can stay open indefinitely but a
// stalled reader times out.
type deadlineWriter struct{ http.ResponseWriter }

func (w deadlineWriter) extendDeadline() {
	_ = http.NewResponseController(w.ResponseWriter).SetWriteDeadline(time.Now().Add(responseWriteTimeout))
}

// WriteHeader implements http.ResponseWriter.
func (w deadlineWriter) WriteHeader(status int) {
	w.extendDeadline()
	w.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (w deadlineWriter) Write(b []byte) (int, error) {
	w.extendDeadline()
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the underlying writer.
func (w deadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// smallBufferPool hands out small buffers, because most responses have only a few lines but stay open for as long as
// the application runs.
type smallBufferPool struct{}

// Get implements httputil.BufferPool.
func (smallBufferPool) Get() []byte { return make([]byte, 4<<10) }

// Put implements httputil.BufferPool.
func (smallBufferPool) Put([]byte) {}
