package routing

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// The default pause outlasts Envoy's response timeout and the first keepalive probes in both directions. To outlast its
// idle timeout for streams too, set ROLLCALL_E2E_PAUSE=330s.
func TestReleasePausedRequestsAndStreamsSurviveOnEveryListener(t *testing.T) {
	harness.Parallel(t)
	pause := must.Get(time.ParseDuration(cmp.Or(os.Getenv("ROLLCALL_E2E_PAUSE"), "35s")))(t)
	forEachListener(t, func(t *testing.T, kind listenerKind) {
		f := newFrontProxy(t, kind)
		host := appHost
		if kind != serviceListener { // gRPC streams use HTTP/2 on both sides of Envoy.
			host = "h2.example.test"
			f.RequestWithHeaders(http.StatusOK, http.MethodPatch, "/edsservice/"+host+"?ahead=true", `{"protocol":"h2"}`)
			f.register(host)
			f.awaitHost(host)
		}
		ws, response := f.openWebSocket(t), f.begin(t, "GET /hold HTTP/1.1\r\nHost: "+appHost)
		for _, conn := range []net.Conn{ws, response} {
			must.NoError(t, conn.SetDeadline(time.Now().Add(pause+3*harness.Timeout)))
		}
		const size = 30 << 20
		client := f.http2Client(t)
		client.Timeout += pause
		uploaded := make(chan error, 2)
		for _, host := range []string{appHost, host} {
			go func() {
				url := strings.Replace(f.appURL(), appHost, host, 1) + "/hold"
				got, err := harness.ReadResponse(client.Post(url, "", io.LimitReader(countingZeros{new(atomic.Int64)}, size)))
				if err == nil && !strings.Contains(got.Text, fmt.Sprintf(`"BodySize":%d`, size)) {
					err = fmt.Errorf("upload to %s: status %d, body %q", host, got.StatusCode, got.Text)
				}
				uploaded <- err
			}()
		}
		f.awaitHeld(t, 3)
		time.Sleep(pause) // The pause is what is being tested.
		close(f.app.release)
		must.NoError(t, ws.Ping())
		requestSeenByApp(must.Get(harness.ReadResponse(http.ReadResponse(bufio.NewReader(response), nil)))(t), t)
		must.NoError(t, cmp.Or(<-uploaded, <-uploaded))
	})
}

// neverRespondingApp logs each POST and does not respond to it. It waits first, so that the request has been
// acknowledged by the time that it is logged.
const neverRespondingApp = `
import http.server, time
class App(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        time.sleep(1); print("arrived", flush=True); time.sleep(3600)
http.server.ThreadingHTTPServer(("", 9000), App).serve_forever()
`

// Host 1 has both an endpoint with a request in flight and a caller with an idle connection when it vanishes. Without
// keepalive, Envoy keeps both connections for an hour.
func TestReleaseEnvoyClosesItsConnectionsToAVanishedMachine(t *testing.T) {
	harness.Parallel(t)
	h, network := newHarnessInNetwork(t, 2)
	h.Addresses.Listener = net.JoinHostPort(network.Addr(0), "10000")
	program, args := network.Command(1, "python3", "-c", neverRespondingApp)
	app := harness.Start(t, localfleet.Command{Name: "app", Path: program, Args: args, LogFile: filepath.Join(h.Dir, "app.log")})
	awaitListening(h, network, net.JoinHostPort(network.Addr(1), "9000"))
	h.AddEDS()
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/shop", strings.Replace(localfleet.HostList(9000), "127.0.0.1", network.Addr(1), 1))
	h.AddDynamicEnvoy(envoy.DeltaADS)
	h.Eventually("the endpoint", func(ctx context.Context) error {
		n, err := h.Admin.HealthyCount(ctx, "shop")
		if err == nil && n != 1 {
			err = fmt.Errorf("Envoy has %d endpoints", n)
		}
		return err
	})
	send := func(fromHost int, head string) *bufio.Reader {
		conn := must.Get(network.Dialer(fromHost)(harness.Context(t), "tcp", h.Addresses.Listener))(t)
		t.Cleanup(func() { _ = conn.Close() })
		must.NoError(t, conn.SetDeadline(time.Now().Add(5*time.Minute)))
		must.Get(io.WriteString(conn, head+"\r\n\r\n"))(t)
		return bufio.NewReader(conn)
	}
	must.Get(harness.ReadResponse(http.ReadResponse(send(1, "GET / HTTP/1.1\r\nHost: unknown"), nil)))(t)
	inFlight := send(0, "POST / HTTP/1.1\r\nHost: shop\r\nContent-Length: 0\r\nConnection: close")
	harness.AwaitLog(t, app, "arrived")

	must.NoError(t, network.Cut(harness.Context(t), 1, true))
	began := time.Now()
	if got := must.Get(harness.ReadResponse(http.ReadResponse(inFlight, nil)))(t); got.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("status %d, body %q", got.StatusCode, got.Text)
	}
	t.Logf("the request failed after %s", time.Since(began))
	admin := localfleet.NewAPIVia(h.Addresses.Admin, network.Dialer(0))
	must.NoError(t, localfleet.Eventually(harness.ContextFor(t, 10*time.Minute), func(ctx context.Context) error {
		stat, err := admin.Expect(ctx, http.StatusOK, http.MethodGet, "/stats?filter=^http.http.downstream_cx_active$", "")
		if err == nil && !strings.HasSuffix(strings.TrimSpace(stat), ": 0") {
			err = fmt.Errorf("the caller's connection is still open: %s", stat)
		}
		return err
	}))
	t.Logf("the caller's connection was closed after %s", time.Since(began))
}
