package client

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
	"github.com/rollcall-fleet/rollcall/internal/testutil/leakcheck"
)

func TestMain(m *testing.M) { leakcheck.Main(m) }

// serve starts a server on loopback until the test ends. It answers in JSON unless h sets
// another type.
func serve(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", mediaJSON)
		h(w, r)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// closedAddr returns an address that refuses connections.
func closedAddr(t *testing.T) string {
	t.Helper()
	port, err := freeport.Get() // The kernel assigns this port to no other server.
	if err != nil {
		t.Fatal(err)
	}
	return localfleet.LoopbackAddr(port)
}

func newClient(t *testing.T, servers ...string) *Client {
	t.Helper()
	c, err := New(Options{Servers: servers, Actor: "ann", Timeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestNewNormalizesServerAddressesAndRejectsInvalidURLs(t *testing.T) {
	for server, want := range map[string]string{
		"127.0.0.1:8080": "http://127.0.0.1:8080", " eds:80 ": "http://eds:80", "https://eds/": "https://eds",
		"http://eds/behind/": "http://eds/behind", "[::1]:80": "http://[::1]:80",
		"10.0.0.5": "http://10.0.0.5:8080", "eds": "http://eds:8080", "eds:": "http://eds:8080", "::1": "http://[::1]:8080", "[::1]": "http://[::1]:8080",
		"http://eds": "http://eds", "eds/behind": "http://eds:8080/behind",
		"": "", ":80": "", "ftp://eds": "", "http://": "", "eds:port": "", "http://eds?x=1": "", "http://eds#x": "",
	} {
		c, err := New(Options{Servers: []string{server}})
		if (err == nil) != (want != "") || (err == nil && c.servers[0] != want) {
			t.Errorf("server %q: unexpected result of New: %v, %+v", server, err, c)
		}
	}
	if c, err := New(Options{}); err != nil || c.servers[0] != "http://"+DefaultServer {
		t.Errorf("without a server, New returns %v, %+v, want the default server", err, c)
	}
}

// A TLS configuration requires encryption, and so does a token for a remote server.
func TestSchemeDefaultsToHTTPSWhenOptionsRequireEncryption(t *testing.T) {
	for _, tt := range []struct {
		opts Options
		want string
	}{
		{Options{TLS: &tls.Config{}}, "https://127.0.0.1:8080"},
		{Options{Servers: []string{"10.0.0.5"}, TLS: &tls.Config{}}, "https://10.0.0.5:8080"},
		{Options{Servers: []string{"10.0.0.5:80"}, Token: "t"}, "https://10.0.0.5:80"},
		{Options{Servers: []string{"localhost"}, Token: "t"}, "http://localhost:8080"}, // The token stays on this machine.
		{Options{Servers: []string{"http://10.0.0.5:80"}, TLS: &tls.Config{}}, "http://10.0.0.5:80"},
	} {
		if c, err := New(tt.opts); err != nil || c.servers[0] != tt.want {
			t.Errorf("servers %q: got the client %+v, %v, want the URL %s", tt.opts.Servers, c, err, tt.want)
		}
	}
	if _, err := New(Options{Servers: []string{"http://10.0.0.5:80"}, Token: "t"}); err == nil || !strings.Contains(err.Error(), "in the clear") {
		t.Errorf("a token with an http:// server: got %v, want an error about sending it in the clear", err)
	}
}

func TestRequestErrorIncludesAHintIfTheSchemeOrPortIsWrong(t *testing.T) {
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	secure.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(secure.Close)
	address := secure.Listener.Addr().String()
	grpc := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.WriteHeader(http.StatusUnsupportedMediaType)
	})
	for server, want := range map[string]string{
		"http://" + address: "speaks TLS, give its URL as https://" + address,
		strings.Replace(serve(t, http.NotFound), "http", "https", 1): "it does not use TLS, so give its URL with http://:",
		grpc: "answers as a gRPC server: " + wrongPortHint,
		serveRaw(t, "\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00"): wrongPortHint + ": it answers, but not in HTTP",
		serveRaw(t, ""): wrongPortHint + ": EOF",
		strings.Replace(serveRaw(t, "\x00\x00\x06\x04\x00\x00\x00\x00\x00\x00"), "http", "https", 1): wrongPortHint + ": tls: first record",
	} {
		_, err := newClient(t, server).Services(t.Context())
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", server, err, want)
		}
	}
}

func TestTLSCertificateRequiredErrorSuggestsAWrongPort(t *testing.T) {
	refused := &net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")}
	if err := unreachableError("https://eds", refused); !errors.Is(err, ErrUnreachable) || !errors.Is(err, refused) || !strings.Contains(err.Error(), wrongPortHint) {
		t.Error(err)
	}
}

// serveRaw starts a server that sends the same text to every client and closes the connection.
func serveRaw(t *testing.T, response string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 1<<12)) // Read the request, so that closing does not reset the connection.
			_, _ = io.WriteString(c, response)
			_ = c.Close()
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		running.Wait()
	})
	return "http://" + l.Addr().String()
}

func TestClientFailsOverOnlyIfTheRequestCannotHaveChangedAnything(t *testing.T) {
	good := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"service":"s","host":"h"}`)) }
	refuses := func(status int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
	}
	hangsUp := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	read := func(c *Client) error { _, err := c.Host(t.Context(), "s", "h"); return err }
	write := func(c *Client) error {
		_, err := c.PatchHost(t.Context(), "s", "h", Change{"state": Drain}, Terms{})
		return err
	}
	for name, tt := range map[string]struct {
		first string
		do    func(*Client) error
		next  bool
	}{
		"read, connection refused":  {closedAddr(t), read, true},
		"write, connection refused": {closedAddr(t), write, true},
		"read, connection aborted":  {serve(t, hangsUp), read, true},
		"write, connection aborted": {serve(t, hangsUp), write, false},
		"read, status 503":          {serve(t, refuses(503)), read, true},
		"write, status 503":         {serve(t, refuses(503)), write, true},
		"read, status 404":          {serve(t, refuses(404)), read, false},
		"write, status 412":         {serve(t, refuses(412)), write, false},
		"write, status 500":         {serve(t, refuses(500)), write, false},
	} {
		t.Run(name, func(t *testing.T) {
			if err := tt.do(newClient(t, tt.first, serve(t, good))); (err == nil) != tt.next {
				t.Errorf("the error is %v, want nil if and only if failover is safe", err)
			}
		})
	}
}

func TestRequestTimesOutIfEveryServerHangs(t *testing.T) {
	stuck := serve(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	c := newClient(t, stuck, stuck)
	c.timeout = 100 * time.Millisecond
	begun := time.Now()
	_, err := c.Services(t.Context())
	if !errors.Is(err, ErrUnreachable) || !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) > 5*time.Second {
		t.Errorf("after %s the error is %v, want ErrUnreachable and DeadlineExceeded within 5s", time.Since(begun), err)
	}
}

func TestClientSanitizesControlCharactersInAPIErrorMessages(t *testing.T) {
	for name, tt := range map[string]struct{ media, body, want string }{
		"plain detail":          {"application/problem+json", `{"status":1,"detail":"no such host"}`, "no such host"},
		"control character":     {"application/problem+json; charset=utf-8", `{"detail":"a\u001b[2Jb"}`, "a·[2Jb"},
		"Persian detail":        {"application/problem+json", `{"detail":"می\u200cخواهم"}`, "می\u200cخواهم"},
		"body is not an object": {"application/problem+json", `[]`, "answered 404 Not Found and did not say why"},
		"no detail":             {"application/problem+json", `{}`, "answered 404 Not Found and did not say why"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", tt.media)
				w.WriteHeader(404)
				_, _ = w.Write([]byte(tt.body))
			}))
			_, err := c.Service(t.Context(), "s")
			p, ok := errors.AsType[*Problem](err)
			if !ok || p.Status != 404 || !strings.HasSuffix(p.Error(), tt.want) {
				t.Errorf("the error is %+v, want a Problem with status 404 and this case's text", err)
			}
		})
	}
}

func TestNonAPIResponseSuggestsAWrongPort(t *testing.T) {
	for _, tt := range []struct {
		status      int
		media, body string
		temporary   bool
	}{
		{404, "text/plain; charset=UTF-8", "invalid path. admin commands are:", false}, // Envoy's admin interface
		{200, "text/plain", "f1e2d3c4-2222-4333-8444-555555555555", false},             // Envoy's listener
		{200, "", "", false},
		{302, "text/html", "", false},
		{412, "text/html", "", false},
		{503, "text/plain", "no healthy upstream", true}, // the gRPC port, or a proxy in front of the API
		{429, "text/html", "", true},
	} {
		c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", tt.media)
			w.WriteHeader(tt.status)
			_, _ = io.WriteString(w, tt.body)
		}))
		for what, err := range map[string]error{
			"read":  func() error { _, err := c.Service(t.Context(), "s"); return err }(),
			"write": func() error { _, err := c.Unpin(t.Context(), "s", Terms{}); return err }(),
			"stream": func() error {
				_, err := (&streamCursor{}).readStream(t.Context(), c, c.servers[0], Listener{})
				return err
			}(),
		} {
			p, ok := errors.AsType[*Problem](err)
			if err == nil || !strings.Contains(err.Error(), wrongPortHint) || !strings.Contains(err.Error(), http.StatusText(tt.status)) ||
				errors.Is(err, ErrNotTheAPI) == tt.temporary || ok != tt.temporary || (ok && p.Status != tt.status) || isTemporary(err) != tt.temporary {
				t.Errorf("%d %s, %s: wrong kind or text of error: %T %v", tt.status, tt.media, what, err, err)
			}
		}
	}
}

func TestWriteMethodsSendTheExpectedURLBodyAndHeaders(t *testing.T) {
	var got string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		var body json.RawMessage
		_ = json.NewDecoder(r.Body).Decode(&body)
		got = strings.Join([]string{r.Method, r.RequestURI, string(body), r.Header.Get("If-Match"), r.Header.Get("X-Rollcall-Actor")}, " ")
		_, _ = w.Write([]byte(`{}`))
	}))
	ctx := t.Context()
	for _, tt := range []struct {
		do   func() error
		want string
	}{
		{func() error {
			_, err := c.PatchHost(ctx, "a b", "[::1]:80", Change{"state": Drain}, Terms{For: "1h", Reason: "why", IfMatch: `"x"`})
			return err
		}, `PATCH /edsservice/a%20b/hosts/%5B::1%5D:80 {"expires_in":"1h","reason":"why","state":"drain"} "x" ann`},
		{func() error {
			_, err := c.PatchHost(ctx, "s", "h", Change{"state": nil}, Terms{For: Forever})
			return err
		}, `PATCH /edsservice/s/hosts/h {"expires_in":null,"state":null}  ann`},
		{func() error { _, err := c.Undo(ctx, "s", "h", Terms{Reason: "why"}); return err }, `DELETE /edsservice/s/hosts/h?reason=why   ann`},
		{func() error { _, err := c.Revoke(ctx, "0f", Terms{}); return err }, `DELETE /overrides/0f   ann`},
		{func() error {
			_, err := c.Pin(ctx, "s", []ListedHost{{Port: 1}}, Terms{For: "7d", Reason: "why"})
			return err
		}, `PUT /edsservice/s?expires_in=7d&reason=why {"hosts":[{"ip_address":"","port":1}]}  ann`},
		{func() error { _, err := c.Unpin(ctx, "s", Terms{IfMatch: "*"}); return err }, `DELETE /edsservice/s  * ann`},
		{func() error { _, err := c.UndoAll(ctx, "a b", Terms{Reason: "why"}); return err }, `DELETE /overrides?reason=why&service=a+b   ann`},
		{func() error { _, err := c.Merge(ctx, "s", []ListedHost{{Port: 1}}, Terms{Keep: 2}); return err }, `POST /edsservice/s?keep=2 {"hosts":[{"ip_address":"","port":1}]}  ann`},
		{func() error {
			_, err := c.PatchHost(ctx, "s", "h", Change{"state": Drain}, Terms{For: "1h", DryRun: true, Keep: 1})
			return err
		}, `PATCH /edsservice/s/hosts/h?dry_run=true&keep=1 {"expires_in":"1h","state":"drain"}  ann`},
		{func() error { _, err := c.Undo(ctx, "s", "h", Terms{Wait: time.Minute}); return err }, `DELETE /edsservice/s/hosts/h?timeout=1m0s&wait=acked   ann`},
		{func() error { return c.ReleaseGuard(ctx, "s") }, `DELETE /guards/s   ann`},
	} {
		if err := tt.do(); err != nil || got != tt.want {
			t.Errorf("%v\n got %s\nwant %s", err, got, tt.want)
		}
	}
}

func TestAuditFetchesAndConcatenatesAllPages(t *testing.T) {
	var asked []string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.RawQuery)
		if r.URL.Query().Get("before") == "" {
			_, _ = w.Write([]byte(`{"audit":[{"id":"3","action":"created","more":1},{"id":"2"}],"next":"2"}`))
			return
		}
		_, _ = w.Write([]byte(`{"audit":[{"id":"1"}]}`))
	}))
	got, err := c.Audit(t.Context(), "24h", 1200)
	if err != nil || len(got.Value) != 3 || got.Value[2].ID != "1" {
		t.Fatalf("Audit returns %+v, %v, want the entries 3, 2 and 1", got.Value, err)
	}
	if want := `{"audit":[{"id":"3","action":"created","more":1},{"id":"2"},{"id":"1"}]}`; string(got.JSON) != want {
		t.Errorf("the raw JSON is %s, want the unchanged entries of both pages", got.JSON)
	}
	if want := []string{"limit=1000&since=24h", "before=2&limit=1000&since=24h"}; !reflect.DeepEqual(asked, want) {
		t.Errorf("the queries are %q, want the first page and then the page before entry 2", asked)
	}
}

func TestHistorySendsItsFiltersAsQueryParameters(t *testing.T) {
	var asked []string
	c := newClient(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.URL.RequestURI())
		_, _ = w.Write([]byte(`{"history":[{"at":"2026-01-02T03:04:05Z","service":"web","host":"[fd00::1]:80","kind":"endpoint","state":"dead","served":false,"cause":"c"}]}`))
	}))
	got, err := c.History(t.Context(), HistoryQuery{Service: "web", Host: "[fd00::1]:80", Since: "1h", Limit: 7})
	if err != nil || len(got.Value) != 1 || got.Value[0].Host != netip.MustParseAddrPort("[fd00::1]:80") || got.Value[0].State != "dead" {
		t.Errorf("History returns %+v, %v, want one entry for the dead endpoint", got.Value, err)
	}
	if _, err := c.History(t.Context(), HistoryQuery{}); err != nil {
		t.Error(err)
	}
	if want := []string{"/history?host=%5Bfd00%3A%3A1%5D%3A80&limit=7&service=web&since=1h", "/history"}; !reflect.DeepEqual(asked, want) {
		t.Errorf("the requests are %q, want one with every filter and one with none", asked)
	}
}

func TestCustomTagsSurviveAJSONRoundTrip(t *testing.T) {
	in := `{"az":"a","region":"r","canary":true,"load_balancing_weight":5,"version":"2"}`
	var tags Tags
	if err := json.Unmarshal([]byte(in), &tags); err != nil {
		t.Fatal(err)
	}
	if want := (Tags{AZ: "a", Region: "r", Canary: true, Weight: 5, Further: map[string]string{"version": "2"}}); !reflect.DeepEqual(tags, want) {
		t.Errorf("decoded %+v, want the standard tags in their fields and the version in Further", tags)
	}
	if out, err := json.Marshal(tags); err != nil || string(out) != in {
		t.Errorf("encoded %s, %v, want the original JSON", out, err)
	}
	if err := json.Unmarshal([]byte(`{"version":2}`), &tags); err == nil {
		t.Error("a custom tag with a numeric value was accepted, want an error")
	}
	for _, tags := range []Tags{{}, {AZ: `a"\`, Region: "é\n", Further: map[string]string{"<&>": "\x00\u2028", "b": "", "a": "1"}}} {
		out, err := json.Marshal(tags)
		var back Tags
		if err := errors.Join(err, json.Unmarshal(out, &back)); err != nil || !reflect.DeepEqual(back, tags) {
			t.Errorf("%+v is encoded as %s and decoded as %+v, %v, want the original tags", tags, out, back, err)
		}
	}
}

func TestWriteMethodsReturnAPreviewInDryRunMode(t *testing.T) {
	const body = `{"dry_run":true,"service":"s","served":{"before":2,"after":1},"of":3,"clients":4,"version":"1-1-0f",` +
		`"hosts":[{"host":"10.0.0.7:80","served":{"before":true,"after":false},"share":{"before":0.5,"after":0}}]}`
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) }))
	want := &Preview{Service: "s", Served: BeforeAfter[int]{2, 1}, Of: 3, Clients: 4, Version: "1-1-0f",
		Hosts: []HostPreview{{Host: "10.0.0.7:80", Served: BeforeAfter[bool]{true, false}, Share: BeforeAfter[float64]{0.5, 0}}}}
	patched, err := c.PatchHost(t.Context(), "s", "10.0.0.7:80", Change{"state": Drain}, Terms{DryRun: true})
	if err != nil || !reflect.DeepEqual(patched.Preview, want) || string(patched.JSON) != body {
		t.Errorf("PatchHost returns %+v, %v, want the server's preview", patched.Preview, err)
	}
	revoked, err := c.UndoAll(t.Context(), "s", Terms{DryRun: true})
	if err != nil || !reflect.DeepEqual(revoked.Preview, want) {
		t.Errorf("UndoAll returns %+v, %v, want the server's preview", revoked.Preview, err)
	}
}

// The time that the server waits for Envoys is added to the request's timeout.
func TestRequestTimeoutIsExtendedWhenWaitingForEnvoyAcks(t *testing.T) {
	const body = `{"service":"s","served":0,"of":1,"acked":false,"behind":["edge-7"]}`
	c := newClient(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(body)) }))
	var left time.Duration
	next := c.http.Transport
	c.http.Transport = roundTripperFunc(func(r *http.Request) (*http.Response, error) {
		end, _ := r.Context().Deadline()
		left = time.Until(end)
		return next.RoundTrip(r)
	})
	got, err := c.Undo(t.Context(), "s", "h", Terms{Wait: time.Minute})
	if want := (&Waited{Behind: []string{"edge-7"}}); err != nil || !reflect.DeepEqual(got.Waited, want) {
		t.Errorf("Undo returns %+v, %v, want edge-7 listed as behind", got.Waited, err)
	}
	if left <= time.Minute {
		t.Errorf("the request's deadline is in %v, want more than the wait of one minute", left)
	}
}
