package routing

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// listenerKind is one of the ways in which rollcall gives an Envoy its listener.
type listenerKind string

const (
	dynamicListener listenerKind = "dynamic"
	httpsListener   listenerKind = "https"
	serviceListener listenerKind = "service"
)

// appHost is the host and the service name of a frontProxy's application.
const appHost = "app.example.test"

// forEachListener runs test in parallel for each kind of listener.
func forEachListener(t *testing.T, test func(*testing.T, listenerKind)) {
	for _, kind := range []listenerKind{dynamicListener, httpsListener, serviceListener} {
		t.Run(string(kind), func(t *testing.T) {
			harness.Parallel(t)
			test(t, kind)
		})
	}
}

// frontProxy is an EDS server and an Envoy in front of one application.
type frontProxy struct {
	*harness.HTTPS
	kind    listenerKind
	process *localfleet.Process // The process of rollcall envoy run.
	app     *proxiedApp
	// proxyHeader is sent at the start of each connection. It is empty unless Envoy expects the PROXY protocol.
	proxyHeader string
}

// newFrontProxy starts everything, and waits until the application responds through Envoy.
func newFrontProxy(t *testing.T, kind listenerKind, flags ...string) *frontProxy {
	t.Helper()
	f := &frontProxy{HTTPS: harness.New(t).NewHTTPS(), kind: kind, app: newProxiedApp(t)}
	f.AddEDS()
	f.register(appHost)
	f.startEnvoy(flags...)
	f.awaitHost(appHost)
	return f
}

func (f *frontProxy) startEnvoy(flags ...string) {
	f.T.Helper()
	if strings.Contains(strings.Join(flags, " "), "--proxy-protocol") {
		f.proxyHeader = "PROXY TCP4 192.0.2.7 192.0.2.1 50000 443\r\n"
	}
	switch f.kind {
	case dynamicListener:
		f.process = f.AddDynamicEnvoy(envoy.DeltaADS, flags...)
	case httpsListener:
		f.Issue("*.example.test")
		f.process = f.AddDynamicEnvoy(envoy.DeltaADS, append(flags, "--tls-dir", f.LiveDir())...)
	case serviceListener:
		f.Service = appHost
		f.process = f.AddEnvoy(envoy.DeltaADS, flags...)
	}
}

// register makes the application an endpoint of a service.
func (f *frontProxy) register(service string) {
	f.T.Helper()
	f.RequestWithHeaders(http.StatusCreated, http.MethodPost, "/edsservice/"+service, localfleet.HostList(f.app.port))
}

// awaitHost waits until requests for host succeed.
func (f *frontProxy) awaitHost(host string) { f.T.Helper(); f.awaitHostStatus(host, http.StatusOK) }

func (f *frontProxy) awaitHostStatus(host string, want int) {
	f.T.Helper()
	f.Eventually(fmt.Sprintf("status %d for %s", want, host), func(ctx context.Context) error {
		got, err := f.tryExchange(ctx, "GET / HTTP/1.1\r\nHost: "+host)
		if err == nil && got.StatusCode != want {
			err = fmt.Errorf("status %d, body %q", got.StatusCode, got.Text)
		}
		return err
	})
}

// connect opens a connection to the listener. Over TLS, it offers only the given application protocol.
func (f *frontProxy) connect(ctx context.Context, protocol string) (net.Conn, error) {
	conn, err := f.Dial(ctx, "", "")
	if err != nil {
		return nil, err
	}
	_, err = io.WriteString(conn, f.proxyHeader)
	if err == nil && f.kind == httpsListener {
		secured := tls.Client(conn, &tls.Config{RootCAs: f.Trusted, ServerName: appHost, NextProtos: []string{protocol}})
		conn, err = secured, secured.HandshakeContext(ctx)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// begin sends the head of an HTTP/1 request on a new connection, which stays open until the test ends.
func (f *frontProxy) begin(t *testing.T, head string) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	conn := must.Get(f.connect(ctx, "http/1.1"))(t)
	t.Cleanup(func() { _ = conn.Close() })
	must.NoError(t, conn.SetDeadline(time.Now().Add(3*harness.Timeout)))
	must.Get(io.WriteString(conn, head+"\r\n\r\n"))(t)
	return conn
}

// openWebSocket returns an upgraded connection on which the application echoes what it receives.
func (f *frontProxy) openWebSocket(t *testing.T) harness.WebSocket {
	t.Helper()
	return upgradeTo(t, f.begin(t, "GET /echo HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nHost: "+appHost))
}

// upgradeTo reads the response to a request for a WebSocket, and returns the upgraded connection.
func upgradeTo(t *testing.T, conn net.Conn) harness.WebSocket {
	t.Helper()
	ws := harness.WebSocket{Conn: conn, Reader: bufio.NewReader(conn)}
	if resp := must.Get(http.ReadResponse(ws.Reader, nil))(t); resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("the upgrade is answered with %s", resp.Status)
	}
	must.NoError(t, ws.Ping())
	return ws
}

// requestSeenByApp returns the request as the application saw it, and fails the test if the request did not get there.
func requestSeenByApp(r harness.Response, t *testing.T) (request receivedRequest) {
	t.Helper()
	if err := json.Unmarshal([]byte(r.Text), &request); err != nil || r.StatusCode != http.StatusOK {
		t.Fatalf("status %d, body %q", r.StatusCode, r.Text)
	}
	return request
}

// tryExchange sends the head of an HTTP/1 request exactly as given, and reads the response.
func (f *frontProxy) tryExchange(ctx context.Context, head string) (harness.Response, error) {
	conn, err := f.connect(ctx, "http/1.1")
	if err != nil {
		return harness.Response{}, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if _, err := io.WriteString(conn, head+"\r\n\r\n"); err != nil {
		return harness.Response{}, err
	}
	return harness.ReadResponse(http.ReadResponse(bufio.NewReader(conn), nil))
}

func (f *frontProxy) exchange(t *testing.T, head string) harness.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	return must.Get(f.tryExchange(ctx, head))(t)
}

// http2Client returns a client that sends its requests over HTTP/2. Its URLs begin with appURL.
func (f *frontProxy) http2Client(t *testing.T) *http.Client {
	connect := func(ctx context.Context, _, _ string) (net.Conn, error) { return f.connect(ctx, "h2") }
	transport := &http.Transport{Protocols: new(http.Protocols), DialContext: connect, DialTLSContext: connect}
	transport.Protocols.SetHTTP2(true)
	transport.Protocols.SetUnencryptedHTTP2(true)
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport, Timeout: 2 * harness.Timeout}
}

func (f *frontProxy) appURL() string {
	if f.kind == httpsListener {
		return "https://" + appHost
	}
	return "http://" + appHost
}

// receivedRequest is what a proxiedApp reports about a request.
type receivedRequest struct {
	URI, Host, Remote, Proto string
	Header                   http.Header
	BodySize                 int64
}

// proxiedApp is an application that speaks HTTP/1.1 and HTTP/2, and never closes an idle connection.
type proxiedApp struct {
	port    int
	held    atomic.Int64  // Number of requests that have arrived at /hold.
	release chan struct{} // Closing it lets the requests at /hold continue.
	sent    atomic.Int64  // Bytes written by /download.
	closed  chan string   // The remote addresses of closed connections. Those that do not fit are dropped.
}

func newProxiedApp(t *testing.T) *proxiedApp {
	app := &proxiedApp{release: make(chan struct{}), closed: make(chan string, 4096)}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		app.serve(t.Context(), w, r)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Config.ConnState = func(conn net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			select {
			case app.closed <- conn.RemoteAddr().String():
			default:
			}
		}
	}
	server.Start()
	t.Cleanup(func() { server.CloseClientConnections(); server.Close() })
	app.port = server.Listener.Addr().(*net.TCPAddr).Port
	return app
}

func (app *proxiedApp) serve(testCtx context.Context, w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/echo":
		harness.Echo(w, r)
		return
	case "/download":
		size, _ := strconv.ParseInt(r.URL.Query().Get("size"), 10, 64)
		_, _ = io.CopyN(w, countingZeros{&app.sent}, size)
		return
	case "/never":
		<-testCtx.Done()
		return
	case "/hold":
		app.held.Add(1)
		select {
		case <-app.release:
		case <-testCtx.Done():
		}
	case "/a.B/C": // Envoy discards a response to gRPC that has another content type.
		w.Header().Set("Content-Type", r.Header.Get("Content-Type"))
	case "/large-header":
		w.Header().Set("Link", strings.Repeat("x", 50<<10))
	case "/cookies":
		for i := range 150 {
			w.Header().Add("Set-Cookie", fmt.Sprintf("c%d=1", i))
		}
	}
	size, _ := io.Copy(io.Discard, r.Body)
	_ = json.NewEncoder(w).Encode(receivedRequest{r.RequestURI, r.Host, r.RemoteAddr, r.Proto, r.Header, size})
}

// awaitHeld waits until n requests have arrived at /hold.
func (f *frontProxy) awaitHeld(t *testing.T, n int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	must.NoError(t, localfleet.Eventually(ctx, func(context.Context) error {
		if held := f.app.held.Load(); held < n {
			return fmt.Errorf("%d of %d requests have reached the application", held, n)
		}
		return nil
	}))
}

// countingZeros is an endless source of bytes that counts what is read from it.
type countingZeros struct{ count *atomic.Int64 }

func (z countingZeros) Read(p []byte) (int, error) {
	clear(p)
	z.count.Add(int64(len(p)))
	return len(p), nil
}

// awaitStall waits until a transfer has begun and then stopped, because all buffers on its way are full. A busy machine
// can make it return early, which weakens a test but cannot fail it.
func awaitStall(t *testing.T, transferred *atomic.Int64) {
	t.Helper()
	deadline := time.Now().Add(2 * harness.Timeout)
	for last := int64(0); last == 0 || last != transferred.Load(); {
		if time.Now().After(deadline) {
			t.Fatalf("the transfer has not stalled after %d bytes", last)
		}
		last = transferred.Load()
		time.Sleep(500 * time.Millisecond) // Only the passing of time shows that nothing moves.
	}
}
