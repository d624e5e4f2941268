package routing

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// facts holds what the application and the caller saw of one request, under names such as "request header Accept".
type facts map[string]string

const (
	factOutcome     = "outcome" // The response's status and who sent it, or else the caller's error.
	fromApplication = "from the application"
)

// addHeaders adds a fact for each header. Repeated headers stay apart, because some must never be joined.
func (f facts) addHeaders(kind string, header http.Header) {
	for name, values := range header {
		if len(values) > 0 {
			f[kind+" "+name] = fmt.Sprintf("%q", values)
		}
	}
}

// summarize reads a body, and returns its size and hash, or the error that ended it.
func summarize(body io.Reader) string {
	hash := sha256.New()
	size, err := io.Copy(hash, body)
	if err != nil {
		return "broken off"
	}
	return fmt.Sprintf("%d bytes with the hash %.8x", size, hash.Sum(nil))
}

// mixedCaseHeader is a header whose spelling is compared too. net/http does not reveal how a name was spelled.
const mixedCaseHeader = "X-Mixed-Case"

// spellingConn notes whether mixedCaseHeader has arrived in exactly that spelling.
type spellingConn struct {
	net.Conn
	sawMixedCase *atomic.Bool
}

func (c spellingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte(mixedCaseHeader)) {
		c.sawMixedCase.Store(true)
	}
	return n, err
}

type spellingListener struct {
	net.Listener
	sawMixedCase *atomic.Bool
}

func (l spellingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return spellingConn{conn, l.sawMixedCase}, err
}

// comparedApp is an application that answers one comparedRequest at a time, and records what it received.
type comparedApp struct {
	port         int
	sawMixedCase atomic.Bool

	mu       sync.Mutex
	current  comparedRequest
	received facts // Nil until the current request has arrived.
}

func newComparedApp(t *testing.T) *comparedApp {
	app := &comparedApp{}
	server := httptest.NewUnstartedServer(app)
	server.Listener = spellingListener{server.Listener, &app.sawMixedCase}
	server.Config.DisableGeneralOptionsHandler = true
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	app.port = server.Listener.Addr().(*net.TCPAddr).Port
	return app
}

// expect makes request the current one, and returns what the application received of the previous one.
func (app *comparedApp) expect(request comparedRequest) (previous facts) {
	app.mu.Lock()
	defer app.mu.Unlock()
	previous = app.received
	app.current, app.received = request, nil
	app.sawMixedCase.Store(false)
	return previous
}

func (app *comparedApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	app.mu.Lock()
	current := app.current
	app.mu.Unlock()
	received := facts{
		"request method": r.Method, "request target": r.RequestURI, "request host": r.Host,
		"request spelling": fmt.Sprint(app.sawMixedCase.Load()),
	}
	received.addHeaders("request header", r.Header)
	if !current.isAnsweredEarly {
		received["request body"] = summarize(r.Body)
		received.addHeaders("request trailer", r.Trailer)
	}
	app.mu.Lock()
	app.received = received
	app.mu.Unlock()

	// Without these values, net/http would add the time and guess a content type.
	w.Header().Set("Date", "Thu, 01 Jan 2026 00:00:00 GMT")
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set(applicationHeader, "yes")
	if current.respond == nil {
		_, _ = io.WriteString(w, "hello")
		return
	}
	current.respond(w, r)
}

// applicationHeader marks the responses that come from the application.
const applicationHeader = "X-Application"

// comparingCaller sends requests to a comparedApp, either directly or through Envoy.
type comparingCaller struct {
	app     *comparedApp
	connect func(ctx context.Context, protocol string) (net.Conn, error)
	url     string
	isHTTP2 bool
}

// send sends a request on a new connection, and returns what both sides saw.
func (c comparingCaller) send(t *testing.T, request comparedRequest) facts {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	var sawMixedCase atomic.Bool
	transport := c.newTransport(&sawMixedCase)
	defer transport.CloseIdleConnections()
	var interim []string
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		Got1xxResponse: func(status int, header textproto.MIMEHeader) error {
			interim = append(interim, fmt.Sprint(status, header["Link"]))
			return nil
		},
	})

	c.app.expect(request)
	resp, err := transport.RoundTrip(request.build(ctx, t, c.url))
	if err != nil {
		return facts{factOutcome: "error: " + err.Error()}
	}
	defer resp.Body.Close()
	seen := facts{factOutcome: fmt.Sprint(resp.StatusCode, " from Envoy"), "interim responses": strings.Join(interim, ", ")}
	if resp.Header.Get(applicationHeader) != "" {
		seen[factOutcome] = fmt.Sprint(resp.StatusCode, " ", fromApplication)
	}
	if upgraded, isUpgraded := resp.Body.(io.Writer); isUpgraded {
		must.Get(io.WriteString(upgraded, upgradedMessage))(t)
	}
	seen["response body"] = summarize(resp.Body)
	seen["response spelling"] = fmt.Sprint(sawMixedCase.Load())
	seen.addHeaders("response header", resp.Header)
	seen.addHeaders("response trailer", resp.Trailer)
	maps.Copy(seen, c.app.expect(comparedRequest{}))
	return seen
}

func (c comparingCaller) newTransport(sawMixedCase *atomic.Bool) *http.Transport {
	connect := func(ctx context.Context, _, _ string) (net.Conn, error) {
		if c.isHTTP2 {
			return c.connect(ctx, "h2")
		}
		conn, err := c.connect(ctx, "http/1.1")
		return spellingConn{conn, sawMixedCase}, err
	}
	transport := &http.Transport{
		Protocols: new(http.Protocols), DialContext: connect, DialTLSContext: connect,
		DisableCompression: true, ExpectContinueTimeout: harness.Timeout,
	}
	transport.Protocols.SetHTTP1(!c.isHTTP2)
	transport.Protocols.SetHTTP2(c.isHTTP2)
	transport.Protocols.SetUnencryptedHTTP2(c.isHTTP2)
	return transport
}

// comparedRequest is a request together with the application's response to it.
type comparedRequest struct {
	name string

	method          string // The default is GET, or POST with a body.
	target          string // The path and query, exactly as they are sent. The default is /.
	hostSuffix      string
	header, trailer http.Header
	body            string
	isChunked       bool // The caller does not announce the body's length.
	// unsentBytes is how much longer the announced body is than the part that the caller sends before it waits.
	unsentBytes int64

	isAnsweredEarly bool             // The application responds without reading the body.
	respond         http.HandlerFunc // The default sends a short text.

	needsHTTP1Caller, needsHTTP1Service bool
}

func (r comparedRequest) appliesTo(callerHTTP2, serviceHTTP2 bool) bool {
	excludesCaller := r.needsHTTP1Caller && callerHTTP2
	excludesService := r.needsHTTP1Service && serviceHTTP2
	return !excludesCaller && !excludesService
}

func (r comparedRequest) build(ctx context.Context, t *testing.T, url string) *http.Request {
	method, body := http.MethodGet, io.Reader(nil)
	if r.body != "" {
		method, body = http.MethodPost, strings.NewReader(r.body)
	}
	req := must.Get(http.NewRequestWithContext(ctx, cmp.Or(r.method, method), url+r.target, body))(t)
	req.Host += r.hostSuffix
	req.Header.Set("User-Agent", "comparison") // The default reveals the protocol.
	for name, values := range r.header {
		req.Header[name] = slices.Clone(values)
	}
	req.Trailer = r.trailer.Clone()
	if r.isChunked {
		req.ContentLength = -1
	}
	if r.unsentBytes > 0 {
		rest, _ := io.Pipe()
		context.AfterFunc(ctx, func() { _ = rest.Close() })
		req.ContentLength += r.unsentBytes
		req.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(body, rest), rest}
	}
	return req
}
