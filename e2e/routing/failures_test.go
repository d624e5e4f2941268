package routing

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const acceptOfBrowser = "text/html,application/xhtml+xml,*/*;q=0.8"

// failingApp fails in the way that the last segment of the path says.
func failingApp() http.Handler {
	var hasDropped atomic.Bool
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sendAndClose := func(text string) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				io.WriteString(conn, text)
				conn.Close()
			}
		}
		switch filepath.Base(r.URL.Path) {
		case "own":
			http.Error(w, r.Header.Get("X-Request-Id"), http.StatusServiceUnavailable)
		case "missing":
			http.NotFound(w, r)
		case "drop":
			sendAndClose("")
		case "drop-once":
			if !hasDropped.Swap(true) {
				sendAndClose("")
			}
		case "cut":
			sendAndClose("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nhalf")
		case "garbage":
			sendAndClose("this is not HTTP\r\n\r\n")
		case "websocket":
			sendAndClose("HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n")
		case "hang":
			<-r.Context().Done()
		}
	})
}

// registerContainer registers an endpoint with the tag that the agent would give it.
func registerContainer(h *harness.Fleet, service, address string) {
	h.T.Helper()
	h.StartRollcall(h.T.TempDir(), "register", "--service", service, "--address", address, "--tag", "container=app-1",
		"--join", h.Addresses.Gossip, "--fleet", h.Pool)
	h.AwaitServedCount(service, 1)
}

// finalLog stops Envoy, which otherwise writes its logs only every 10 s.
func finalLog(t *testing.T, p *localfleet.Process) string {
	t.Helper()
	must.NoError(t, p.Stop(harness.Context(t)))
	return p.Log()
}

func onlyLineWith(t *testing.T, log, text string) (found string) {
	t.Helper()
	if n := strings.Count(log, text); n != 1 {
		t.Errorf("the log has %q %d times:\n%s", text, n, log)
	}
	for line := range strings.Lines(log) {
		if strings.Contains(line, text) {
			found = line
		}
	}
	return found
}

// assertOwnError checks the status and the headers of an error that Envoy has generated, and returns the request's ID.
func assertOwnError(t *testing.T, got harness.Response, status int) string {
	t.Helper()
	id := got.Header.Get("X-Request-Id")
	if got.StatusCode != status || id == "" {
		t.Errorf("status %d with the ID %q, want %d with an ID: %s", got.StatusCode, id, status, got.Text)
	}
	assertHeaders(t, got.Status, got.Header, map[string]string{"Cache-Control": "no-store"})
	return id
}

func TestFailedRequestsAreLoggedWithTheirReasons(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, failingApp, func(t *testing.T, s *site, _ string) {
		registerContainer(s.Fleet, "app", s.app)
		s.Request(http.StatusCreated, http.MethodPost, "/edsservice/closed", localfleet.HostList(harness.FreePort(t)))
		s.Rollcall("set", "shop", "--request-timeout", "100ms")
		f := &frontProxy{HTTPS: s.HTTPS, kind: dynamicListener}
		f.startEnvoy()
		f.awaitHost("app")
		// Each request has its name as its ID. An error is ignored, because some responses are broken on purpose.
		send := func(id, request, host string) {
			_, _ = f.tryExchange(harness.Context(t), request+" HTTP/1.1\r\nX-Request-Id: "+id+"\r\nHost: "+host)
		}
		send("fine", "GET /missing", "app")
		send("fine", "GET /drop-once", "app")
		_, _ = io.Copy(io.Discard,
			f.begin(t, "GET /websocket HTTP/1.1\r\nX-Request-Id: fine\r\nHost: app\r\nConnection: upgrade\r\nUpgrade: websocket"))
		send("own", "GET /own?token=secret", "app")
		send("dropped", "POST /drop", "app")
		send("cut", "GET /cut", "app")
		send("garbage", "POST /garbage", "app")
		send("slow", "GET /hang", "shop")
		send("refused", "GET /", "closed")
		send("long", "GET /"+strings.Repeat("x", 5000)+"/own", "app")
		send("odd\" status=200\t\xff\xc3", "GET /odd/own", "app")
		assertOwnError(t, f.exchange(t, "GET / HTTP/1.1\r\nHost: app\r\nConnection: upgrade\r\nUpgrade: SPDY/3.1"), http.StatusNotImplemented)
		const asGRPC = "\r\nContent-Type: application/grpc"
		send("grpc", "POST /a.B/C", "closed"+asGRPC)
		s.Rollcall("split", "app", "container=gone:90%", "rest:", "--yes", "--wait")
		s.Eventually("a call falls to the empty group", func(ctx context.Context) error {
			got, err := f.tryExchange(ctx, "POST /a.B/C HTTP/1.1\r\nX-Request-Id: split\r\nHost: app"+asGRPC)
			if err == nil && got.Header.Get("Grpc-Status") == "" {
				err = errors.New("it reached the application")
			}
			return err
		})
		s.Rollcall("split", "app", "auto")
		s.Rollcall("drain", "app", s.app, "--yes", "--wait")
		empty := f.exchange(t, "GET / HTTP/1.1\r\nHost: app\r\nAccept: text/html")
		harness.AssertContains(t, empty.Text, "no healthy upstream")
		emptyID := assertOwnError(t, empty, http.StatusServiceUnavailable)

		log := finalLog(t, f.process)
		for id, want := range map[string][]string{
			"own":     {"time=20", "method=GET host=app path=/own status=503", "the application sent this status"},
			"dropped": {"service=app endpoint=" + s.app + ` container=app-1 attempts=1 reason="the endpoint closed the connection"`},
			"cut":     {"status=200", "the response was cut off"},
			"garbage": {"status=502", "not valid HTTP"},
			"slow":    {"status=504", "the request timeout expired"},
			"refused": {"attempts=4", "could not connect"},
			"grpc":    {"path=/a.B/C status=200", "could not connect"},
			"split":   {"status=200", "the service's split"},
			"long":    {"path=/" + strings.Repeat("x", 199) + " "},
			emptyID:   {"service=app attempts=", "no endpoint in service"},
		} {
			harness.AssertContains(t, onlyLineWith(t, log, " id="+id+" "), want...)
		}
		harness.AssertContains(t, onlyLineWith(t, log, "path=/odd/"), `id="odd\" status=200\t`)
		onlyLineWith(t, log, "status=501")
		for _, unwanted := range []string{"id=fine", "secret", `{"`, "omitted", "eprecated"} {
			if strings.Contains(log, unwanted) {
				t.Errorf("the log has %q:\n%s", unwanted, log)
			}
		}
	})
}

func TestEnvoyThatPollsForListedServicesLogsTheServiceAndTheContainer(t *testing.T) {
	harness.Parallel(t)
	app := httptest.NewServer(failingApp())
	t.Cleanup(app.Close)
	h := harness.New(t)
	h.AddEDS()
	registerContainer(h, h.Service, app.Listener.Addr().String())
	process := h.AddEnvoy(envoy.REST)
	h.AwaitProxied(h.Service, "/", http.StatusOK, "")
	id := assertOwnError(t, must.Get(h.Proxy(harness.Context(t), http.MethodPost, h.Service, "/drop"))(t), http.StatusServiceUnavailable)
	harness.AssertContains(t, onlyLineWith(t, finalLog(t, process), id), "service="+h.Service, "container=app-1")
}

func TestOnlyBrowsersGetAPageAndOnlyForEnvoysOwnErrors(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, failingApp, func(t *testing.T, s *site, _ string) {
		s.Rollcall("set", "shop", "--headers", "Cache-Control: max-age=60")
		process := s.AddDynamicEnvoy(envoy.DeltaADS, "--tls-dir", s.LiveDir(), "--no-failure-log")
		s.awaitStatus("https://example.org/", http.StatusOK)
		visit := func(url string, headers ...string) harness.Response {
			return s.get("https://"+url, append(headers, "Accept", acceptOfBrowser)...)
		}
		assertPage := func(got harness.Response, status int) {
			t.Helper()
			harness.AssertContains(t, got.Text, "Temporarily unavailable", ">"+assertOwnError(t, got, status)+"<")
			assertHeaders(t, got.Status, got.Header, map[string]string{"Content-Type": "text/html; charset=utf-8"})
		}
		assertPage(visit("example.org/garbage"), http.StatusBadGateway)
		assertPage(visit("example.org/drop", "X-Request-Id", "<b>"), http.StatusServiceUnavailable)
		const acceptOfTurboForm = "text/vnd.turbo-stream.html, text/html, application/xhtml+xml"
		for _, accept := range []string{acceptOfTurboForm, "application/json,Text/HTML;q=0.9"} {
			assertPage(s.get("https://example.org/drop", "Accept", accept), http.StatusServiceUnavailable)
		}
		assertOwnError(t, s.get("https://example.org/drop"), http.StatusServiceUnavailable)
		assertHeaders(t, "the application's error", visit("example.org/own").Header,
			map[string]string{"Cache-Control": "max-age=60", "X-Request-Id": ""})
		for what, got := range map[string]harness.Response{
			"an API's caller":         s.get("https://example.org/drop", "Accept", "application/json"),
			"curl":                    s.get("https://example.org/drop", "Accept", "*/*"),
			"the application's error": visit("example.org/own"),
			"a host without a route":  visit("other.example.org/"),
			"an ACME challenge":       visit("example.org/.well-known/acme-challenge/drop"),
			"gRPC":                    visit("example.org/drop", "Content-Type", "application/grpc"),
		} {
			if all := fmt.Sprint(got.Header, got.Text); strings.Contains(all, "html") {
				t.Errorf("%s: got the page: %s", what, all)
			}
		}
		s.Rollcall("set", "shop", "--request-timeout", "100ms", "--wait")
		assertPage(visit("example.org/hang"), http.StatusGatewayTimeout)
		if log := finalLog(t, process); strings.Contains(log, "/drop") {
			t.Errorf("requests are logged in spite of --no-failure-log:\n%s", log)
		}
	})
}

func TestOwnErrorPageArrivesUnchangedExceptForAHarmlessID(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, failingApp, func(t *testing.T, s *site, _ string) {
		text := strings.Repeat("<p>é\u0085 %REQ(:path)%\n", 1400) + "100%"
		file := filepath.Join(t.TempDir(), "page.html")
		must.NoError(t, os.WriteFile(file, []byte(text+"{{request_id}}%"), 0o600))
		flags := []string{"--tls-dir", s.LiveDir(), "--error-page", file, "--trusted-proxies", "127.0.0.0/8"}
		check := s.StartRollcall(t.TempDir(), append([]string{"envoy", "run", "--check", "--envoy", s.Options.Envoy}, flags...)...)
		harness.AwaitExit(t, check, 0)
		s.AddDynamicEnvoy(envoy.DeltaADS, flags...)
		s.awaitStatus("https://example.org/", http.StatusOK)
		for id, shown := range map[string]string{"abc-1": "abc-1", "a<script>": "unknown"} {
			got := s.get("https://example.org/drop", "Accept", acceptOfBrowser, "X-Request-Id", id)
			assertOwnError(t, got, http.StatusServiceUnavailable)
			if got.Text != text+shown+"%" {
				t.Errorf("the page for the ID %q has %.200q", id, strings.TrimPrefix(got.Text, text))
			}
		}
	})
}

func TestJSONAccessLogHasAnObjectForEachRequestAndConnection(t *testing.T) {
	harness.Parallel(t)
	forEachEnvoyVersion(t, failingApp, func(t *testing.T, s *site, _ string) {
		registerContainer(s.Fleet, "app", s.app)
		port := harness.FreePort(t)
		tcp := fmt.Sprint("127.0.0.1:", port)
		process := s.AddDynamicEnvoy(envoy.DeltaADS, "--access-log-format", "json", "--no-failure-log", "--tcp", tcp+"=app")
		s.AwaitProxied("app", "/", http.StatusOK, "")
		got := must.Get(s.Proxy(harness.Context(t), http.MethodGet, "app", "/own?token=secret", "User-Agent", `a "b"`))(t)
		must.Get(s.Proxy(harness.Context(t), http.MethodGet, "app", "/not-utf8", "User-Agent", "\xff\xc3"))(t)
		s.Eventually("a request passes the TCP port", func(context.Context) error {
			conn, err := net.Dial("tcp", tcp)
			if err != nil {
				return err
			}
			defer conn.Close()
			io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
			_, err = io.ReadAll(conn)
			return err
		})

		log := finalLog(t, process)
		page := docs.Text(t, docs.MonitoringPage)
		for text, want := range map[string]map[string]any{
			"/own": {
				"request_id": strings.TrimSpace(got.Text), "http.request.method": "GET", "url.scheme": "http", "server.address": "app",
				"url.path": "/own", "http.response.status_code": 503.0, "http.response.body.size": float64(len(got.Text)),
				"user_agent.original": `a "b"`, "client.address": "127.0.0.1", "upstream.container": "app-1",
			},
			"/not-utf8": {"http.response.status_code": 200.0},
			`"TCP"`:     {"server.address": "127.0.0.1", "server.port": float64(port), "upstream.address": s.app},
		} {
			var object map[string]any
			must.NoError(t, json.Unmarshal([]byte(onlyLineWith(t, log, text)), &object))
			for key, value := range want {
				if object[key] != value {
					t.Errorf("%s is %#v, want %#v", key, object[key], value)
				}
			}
			for key := range object {
				if !strings.Contains(page, "`"+key+"`") {
					t.Errorf("the manual does not explain %s", key)
				}
			}
		}
	})
}
