package routing

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// getApp is the head of a request for the application, to which further header lines can be appended.
const getApp = "GET / HTTP/1.1\r\nHost: " + appHost

// applicationChecks is the table that every kind of listener must pass. The checks share one Envoy.
var applicationChecks = []struct {
	name  string
	check func(*testing.T, *frontProxy)
}{
	{"HTTP 1.0", func(t *testing.T, f *frontProxy) {
		requestSeenByApp(f.exchange(t, "GET / HTTP/1.0\r\nHost: "+appHost), t)
	}},
	{"an offer to upgrade to TLS", func(t *testing.T, f *frontProxy) {
		requestSeenByApp(f.exchange(t, getApp+"\r\nConnection: Upgrade\r\nUpgrade: TLS/1.2"), t)
	}},
	{"a host with a trailing dot", func(t *testing.T, f *frontProxy) {
		for suffix, want := range map[string]string{".": appHost, ".:8443": appHost + ":8443"} {
			if got := requestSeenByApp(f.exchange(t, getApp+suffix), t).Host; got != want {
				t.Errorf("the application sees the host %q, want %q", got, want)
			}
		}
	}},
	{"many cookies", checkManyCookies},
	{"50 KiB of response headers", func(t *testing.T, f *frontProxy) {
		if got := f.exchange(t, "GET /large-header HTTP/1.1\r\nHost: "+appHost); len(got.Header.Get("Link")) != 50<<10 {
			t.Errorf("status %d, body %q", got.StatusCode, got.Text)
		}
	}},
	{"a WebSocket", func(t *testing.T, f *frontProxy) { f.openWebSocket(t) }},
	{"another upgrade", func(t *testing.T, f *frontProxy) {
		got := f.exchange(t, getApp+"\r\nConnection: Upgrade\r\nUpgrade: SPDY/3.1")
		if got.StatusCode != http.StatusNotImplemented || !strings.Contains(got.Text, "no upgrade other than WebSocket") {
			t.Errorf("status %d, body %q", got.StatusCode, got.Text)
		}
	}},
	{"paths", func(t *testing.T, f *frontProxy) {
		for path, want := range map[string]string{
			"/a%2Fb": "/a%2Fb", "//a//b": "//a//b", "/a/..%2Fb": "/a/..%2Fb", "/?to=/a/../b": "/?to=/a/../b", "/a/../b": "/b",
		} {
			if got := requestSeenByApp(f.exchange(t, "GET "+path+" HTTP/1.1\r\nHost: "+appHost), t).URI; got != want {
				t.Errorf("%s arrives as %s, want %s", path, got, want)
			}
		}
	}},
	{"forwarding headers", func(t *testing.T, f *frontProxy) {
		got := requestSeenByApp(f.exchange(t, getApp+forgedHeaders), t).Header
		if f.kind == httpsListener {
			assertForgeriesRemoved(t, got, "127.0.0.1", "https")
		} else if got.Get("X-Forwarded-Host") != "forged" || got.Get("Forwarded") != "for=forged" {
			t.Errorf("the headers of another service are not passed on: %v", got)
		}
	}},
	{"Envoy closes idle connections to the application", checkIdleConnectionIsClosed},
	{"stalled uploads", checkStalledUploads},
	{"a memory limit", checkMemoryLimit},
	{"1200 concurrent requests", checkConcurrentRequests},
}

func TestOrdinaryApplicationsWorkBehindEveryListener(t *testing.T) {
	harness.Parallel(t)
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind)
		for _, c := range applicationChecks {
			t.Run(c.name, func(t *testing.T) { c.check(t, f) })
		}
	})
}

func checkManyCookies(t *testing.T, f *frontProxy) {
	req := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, f.appURL()+"/cookies", http.NoBody))(t)
	for i := range 150 {
		req.AddCookie(&http.Cookie{Name: fmt.Sprint("c", i), Value: "1"})
	}
	got := must.Get(harness.ReadResponse(f.http2Client(t).Do(req)))(t)
	if sent := strings.Count(requestSeenByApp(got, t).Header.Get("Cookie"), "="); sent != 150 || len(got.Cookies()) != 150 ||
		got.ProtoMajor != 2 {
		t.Errorf("%d cookies arrived and %d came back over %s, want 150 each over HTTP/2", sent, len(got.Cookies()), got.Proto)
	}
}

func checkIdleConnectionIsClosed(t *testing.T, f *frontProxy) {
	connection, timeout := requestSeenByApp(f.exchange(t, getApp), t).Remote, time.After(harness.Timeout)
	for {
		select {
		case closed := <-f.app.closed:
			if closed == connection {
				return
			}
		case <-timeout:
			t.Fatal("the connection is still open")
		}
	}
}

// checkStalledUploads sends twenty uploads that the application never reads, and then another on the same connection.
func checkStalledUploads(t *testing.T, f *frontProxy) {
	client := f.http2Client(t)
	requestSeenByApp(must.Get(harness.ReadResponse(client.Get(f.appURL())))(t), t)
	connections, memory := f.Connected.Load(), f.envoyMemory(t)
	ctx, cancel := context.WithCancel(t.Context())
	var uploads sync.WaitGroup
	defer uploads.Wait()
	defer cancel()
	var sent atomic.Int64
	for range 20 {
		body := io.LimitReader(countingZeros{&sent}, 64<<20)
		req := must.Get(http.NewRequestWithContext(ctx, http.MethodPost, f.appURL()+"/never", body))(t)
		uploads.Go(func() { _, _ = harness.ReadResponse(client.Do(req)) })
	}
	awaitStall(t, &sent)
	// Each upload holds about 2.5 MiB: its window, as much again for a retry, and some smaller buffers.
	if grown := f.envoyMemory(t) - memory; f.kind == httpsListener && grown > 80<<20 {
		t.Errorf("one outside connection makes Envoy use %d MiB", grown>>20)
	}
	const size = 64 << 20 // Over HTTPS, this exceeds the connection's window, so Envoy must replenish it.
	body := io.LimitReader(countingZeros{new(atomic.Int64)}, size)
	got := requestSeenByApp(must.Get(harness.ReadResponse(client.Post(f.appURL(), "", body)))(t), t)
	if further := f.Connected.Load() - connections; got.BodySize != size || further != 0 {
		t.Errorf("%d of %d bytes arrived, with %d further connections", got.BodySize, size, further)
	}
}

// envoyMemory returns how many bytes Envoy has allocated.
func (f *frontProxy) envoyMemory(t *testing.T) int64 {
	t.Helper()
	var memory struct {
		Allocated int64 `json:"allocated,string"`
	}
	must.NoError(t, localfleet.NewAPI(f.Addresses.Admin).Get(t.Context(), "/memory", &memory))
	return memory.Allocated
}

func checkConcurrentRequests(t *testing.T, f *frontProxy) {
	const clients, each = 12, 100
	failures := make(chan error, clients*each)
	for i := range int64(clients) {
		client := f.http2Client(t)
		// The first request opens the connection that the others share.
		requestSeenByApp(must.Get(harness.ReadResponse(client.Get(f.appURL())))(t), t)
		for range each {
			go func() {
				got, err := harness.ReadResponse(client.Get(f.appURL() + "/hold"))
				if err == nil && got.StatusCode != http.StatusOK {
					err = fmt.Errorf("status %d, body %q", got.StatusCode, got.Text)
				}
				failures <- err
			}()
		}
		f.awaitHeld(t, (i+1)*each)
	}
	close(f.app.release)
	for range clients * each {
		must.NoError(t, <-failures)
	}
}

// forgedHeaders holds header lines in which a caller claims to be a proxy.
const forgedHeaders = "\r\nX-Forwarded-Host: forged\r\nX-Forwarded-Port: forged\r\nX-Forwarded-Prefix: /forged" +
	"\r\nX-Real-IP: forged\r\nForwarded: for=forged\r\nX-Forwarded-Ssl: forged\r\nX-Forwarded-Proto: https" +
	"\r\nX_Forwarded_Host: forged\r\nX-Forwarded_Prefix: /forged\r\nX_Forwarded-For: forged\r\nX_Real_IP: forged" +
	"\r\nX_Forwarded_Proto: forged\r\nX_Api_Key: kept\r\nX-Forwarded-For: 198.51.100.1"

func assertForgeriesRemoved(t *testing.T, got http.Header, caller, scheme string) {
	t.Helper()
	if strings.Contains(fmt.Sprint(got), "forged") || got.Get("X-Forwarded-Host") != appHost ||
		got.Get("X-Forwarded-For") != caller ||
		got.Get("X-Real-Ip") != caller || got.Get("X-Forwarded-Proto") != scheme || got.Get("X_Api_Key") != "kept" {
		t.Errorf("the application receives %v", got)
	}
}

func TestListenerFlagsWorkOnEveryListener(t *testing.T) {
	harness.Parallel(t)
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind, "--proxy-protocol", "--access-log", "--grpc-web",
			"--trusted-proxies", "192.0.2.0/28,192.0.2.7/28,::/0")
		got := requestSeenByApp(f.exchange(t, getApp+forgedHeaders+"\r\nX-Request-Id: 7"), t).Header
		for name, want := range map[string]string{
			"X-Forwarded-Proto": "https", "X-Forwarded-Host": "forged", "X-Forwarded-Prefix": "/forged",
			"X-Forwarded-For": "198.51.100.1,192.0.2.7", "X_Forwarded_Host": "", "X-Request-Id": "7",
			"X-Real-Ip": "198.51.100.1",
		} {
			if got.Get(name) != want {
				t.Errorf("from a trusted proxy, %s is %q, want %q", name, got.Get(name), want)
			}
		}

		f.proxyHeader = "PROXY TCP4 192.0.2.99 192.0.2.1 50000 443\r\n"
		scheme, _, _ := strings.Cut(f.appURL(), ":")
		assertForgeriesRemoved(t, requestSeenByApp(f.exchange(t, getApp+forgedHeaders), t).Header, "192.0.2.99", scheme)

		if got := requestSeenByApp(f.exchange(t, grpcWebCall+appHost), t).Header.Get("Content-Type"); got != grpcWebType {
			t.Errorf("a gRPC-Web request reaches a service that speaks HTTP/1.1 as %q", got)
		}
		f.AwaitLogLine(f.process, "POST", "/a.B/C", "192.0.2.99")
	})
}

func TestPublicPlainListenerRemovesForgedForwardingHeaders(t *testing.T) {
	harness.Parallel(t)
	f := newFrontProxy(t, dynamicListener, "--proxy-protocol") // This makes a listener on loopback public.
	assertForgeriesRemoved(t, requestSeenByApp(f.exchange(t, getApp+forgedHeaders), t).Header, "192.0.2.7", "http")
}

func TestStalledDownloadsDelayNoOtherCallerOfAnHTTP2Endpoint(t *testing.T) {
	harness.Parallel(t)
	f := newFrontProxy(t, dynamicListener)
	f.RequestWithHeaders(http.StatusOK, http.MethodPatch, "/edsservice/media?ahead=true", `{"protocol":"h2"}`)
	f.register("media")
	f.awaitHost("media")
	for range 20 {
		f.begin(t, "GET /download?size=67108864 HTTP/1.1\r\nHost: media")
	}
	awaitStall(t, &f.app.sent)
	for range 8 { // Each of Envoy's threads has its own connection to the endpoint.
		if got := f.exchange(t, "GET /download?size=2097152 HTTP/1.1\r\nHost: media"); len(got.Text) != 2<<20 {
			t.Fatalf("status %d with %d bytes", got.StatusCode, len(got.Text))
		}
	}
}

// An application whose accept queue is full drops connection attempts, and Linux repeats them after a second.
func TestEnvoyWaitsForARepeatedConnectionAttempt(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.RequestWithHeaders(http.StatusCreated, http.MethodPost, "/edsservice/busy", localfleet.HostList(listenWithFullQueue(t)))
	var took time.Duration
	h.Eventually("a connect timeout", func(ctx context.Context) error {
		began := time.Now()
		a := h.Client.WithHost("busy").Get(ctx)
		if took = time.Since(began); !strings.Contains(a.Body, "connection timeout") {
			return fmt.Errorf("status %d, body %q, error %v", a.Status, a.Body, a.Err)
		}
		return nil
	})
	if took < 4*time.Second {
		t.Errorf("Envoy gave up four attempts after %s, want more than a second each", took)
	}
}

// listenWithFullQueue returns a loopback port at which connection attempts are dropped.
func listenWithFullQueue(t *testing.T) int {
	t.Helper()
	listener := must.Get(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))(t)
	t.Cleanup(func() { _ = listener.Close() })
	// A backlog of 0 leaves room for one connection.
	must.NoError(t, must.Get(listener.SyscallConn())(t).Control(func(fd uintptr) { must.NoError(t, syscall.Listen(int(fd), 0)) }))
	conn := must.Get(net.Dial("tcp", listener.Addr().String()))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return listener.Addr().(*net.TCPAddr).Port
}

// awaitRefusal waits until Envoy has closed its listener.
func (f *frontProxy) awaitRefusal() {
	f.T.Helper()
	f.Eventually("new connections are refused", func(ctx context.Context) error {
		conn, err := f.Dial(ctx, "", "")
		if errors.Is(err, syscall.ECONNREFUSED) {
			return nil
		}
		if err == nil {
			_ = conn.Close()
		}
		return fmt.Errorf("connecting returned %v", err)
	})
}

func TestStoppedEnvoyFinishesItsRequestsAndThenExits(t *testing.T) {
	harness.Parallel(t)
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind, "--shutdown-timeout", "1h")
		idle := f.begin(t, getApp) // This connection stays open, and must not delay the exit.
		requestSeenByApp(must.Get(harness.ReadResponse(http.ReadResponse(bufio.NewReader(idle), nil)))(t), t)
		held := f.begin(t, "POST /hold HTTP/1.1\r\nContent-Length: 0\r\nHost: "+appHost)
		f.awaitHeld(t, 1)
		const size = 6 << 20
		slow := f.begin(t, fmt.Sprintf("GET /download?size=%d HTTP/1.1\r\nHost: %s", size, appHost))
		download := must.Get(http.ReadResponse(bufio.NewReader(slow), nil))(t)
		defer download.Body.Close()

		must.NoError(t, f.process.Signal(syscall.SIGTERM))
		f.awaitRefusal()
		close(f.app.release)
		got := must.Get(harness.ReadResponse(http.ReadResponse(bufio.NewReader(held), nil)))(t)
		if requestSeenByApp(got, t); !got.Close {
			t.Error("the caller is not told to close its connection")
		}
		// The end of this response is still in Envoy's buffer when the request no longer counts as active.
		for range size >> 16 {
			must.Get(io.CopyN(io.Discard, download.Body, 1<<16))(t)
			time.Sleep(25 * time.Millisecond) // This makes the caller slow.
		}
		must.NoError(t, f.process.Wait(harness.Context(t)))
	})
}

func TestOpenStreamsEndAtTheShutdownTimeoutOrASecondSignal(t *testing.T) {
	harness.Parallel(t)
	for name, timeout := range map[string]time.Duration{"timeout": 2 * time.Second, "second signal": time.Hour} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := newFrontProxy(t, dynamicListener, "--shutdown-timeout", timeout.String())
			ws, began := f.openWebSocket(t), time.Now()
			must.NoError(t, f.process.Signal(syscall.SIGTERM))
			if timeout == time.Hour {
				harness.AwaitLog(t, f.process, "send the signal again to stop at once")
				must.NoError(t, ws.Ping())
				must.NoError(t, f.process.Signal(syscall.SIGINT))
			}
			must.NoError(t, f.process.Wait(harness.Context(t)))
			if took := time.Since(began); timeout != time.Hour && took < timeout {
				t.Errorf("Envoy exited after only %s", took)
			}
			if ws.Ping() == nil {
				t.Error("the WebSocket is still open")
			}
		})
	}
}
