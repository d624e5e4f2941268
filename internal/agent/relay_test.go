package agent

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

const patience = 20 * time.Second // for what takes milliseconds

// relayFixture is an open port whose relay speaks with an EDS server.
type relayFixture struct {
	*testing.T
	relay *relay
	eds   *httptest.Server
	host  string       // of the port
	stop  func()       // ends the agent, and returns once its port is closed
	asked chan request // what reaches the EDS server
}

// request is what an EDS server is asked.
type request struct {
	*http.Request
	body string
	over context.Context // done once the request is
}

// newRelayFixture starts a rig in which h answers for the EDS server.
func newRelayFixture(t *testing.T, ports Ports, h http.HandlerFunc) *relayFixture {
	t.Helper()
	r := &relayFixture{T: t, asked: make(chan request, 10)}
	r.eds = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, asked *http.Request) {
		body, _ := io.ReadAll(asked.Body)
		r.asked <- request{asked, string(body), asked.Context()}
		h(w, asked)
	}))
	port, err := freeport.Get() // which goes to no other test once it is closed
	if err != nil {
		t.Fatal(err)
	}
	r.eds.Listener.Close()
	if r.eds.Listener, err = net.Listen("tcp", localfleet.LoopbackAddr(port)); err != nil {
		t.Fatal(err)
	}
	r.eds.Config.Protocols = new(http.Protocols)
	r.eds.Config.Protocols.SetUnencryptedHTTP2(true)
	r.eds.Start()
	t.Cleanup(r.eds.Close)

	ctx, cancel := context.WithCancel(context.Background())
	logger := slog.New(slog.DiscardHandler)
	r.relay = newRelay(ctx, logger)
	r.relay.holdTimeout = failoverTimeout // These tests run in real time.
	ports.HTTP = netip.MustParseAddrPort("127.0.0.1:0")
	open, err := ports.open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r.host = open[0].Addr().String()
	var serving sync.WaitGroup
	serving.Go(func() { open[0].serve(ctx, r.relay) })
	r.stop = func() { cancel(); serving.Wait() }
	t.Cleanup(r.stop)
	r.connect()
	return r
}

// connect connects the relay to the EDS server.
func (r *relayFixture) connect() {
	transport := &http.Transport{Protocols: new(http.Protocols), DisableCompression: true}
	transport.Protocols.SetUnencryptedHTTP2(true)
	r.Cleanup(transport.CloseIdleConnections)
	r.relay.setConnected(r.eds.Listener.Addr().String(), transport, nil)
}

// ask sends a request as a program, which has the answer read.
func (r *relayFixture) ask(method, path, body string, header ...string) *http.Response {
	r.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	r.Cleanup(cancel)
	asked, err := http.NewRequestWithContext(ctx, method, "http://"+r.host+path, strings.NewReader(body))
	if err != nil {
		r.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		asked.Header.Set(header[i], header[i+1])
		if header[i] == "Host" {
			asked.Host = header[i+1]
		}
	}
	answer, err := http.DefaultTransport.RoundTrip(asked)
	if err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { answer.Body.Close() })
	return answer
}

// text reads what is left of an answer.
func (r *relayFixture) text(answer *http.Response) string {
	r.Helper()
	b, err := io.ReadAll(answer.Body)
	if err != nil {
		r.Errorf("the answer is cut off: %v", err)
	}
	return string(b)
}

// until waits for the end of ctx.
func (r *relayFixture) until(ctx context.Context, what string) {
	r.Helper()
	select {
	case <-ctx.Done():
	case <-time.After(patience):
		r.Fatal(what)
	}
}

func TestAProgramAsksTheEDSServerThroughItsAgent(t *testing.T) {
	r := newRelayFixture(t, Ports{Consul: true}, func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusConflict)
		fmt.Fprint(w, "taken")
	})
	for _, tt := range []struct{ method, path, body string }{
		{"PUT", "/register/shop%2Fa/127.0.0.1:9000?hold=false", `{"port":1}`}, {"DELETE", "/register/shop/127.0.0.1:9000?wait=acked", ""}, {"PUT", "/v1/agent/service/register", "{}"},
	} {
		// Java's client asks for HTTP/2 like this, and old ones of curl wait for a word before a long body.
		answer := r.ask(tt.method, tt.path, tt.body, "Connection", "Upgrade, HTTP2-Settings", "Upgrade", "h2c", "HTTP2-Settings", "AAEAAEAA", "X-Rollcall-Actor", "shop")
		if text := r.text(answer); answer.StatusCode != http.StatusConflict || text != "taken" {
			t.Errorf("%s %s: %s %s", tt.method, tt.path, answer.Status, text)
			continue
		}
		got := <-r.asked
		if got.Method != tt.method || got.RequestURI != tt.path || got.body != tt.body || got.Host != r.host || got.Header.Get("X-Rollcall-Actor") != "shop" {
			t.Errorf("%s %s %q arrives as %s %s %q for %s, %v", tt.method, tt.path, tt.body, got.Method, got.RequestURI, got.body, got.Host, got.Header)
		}
	}
}

// holdOpen answers with a line, and then when its context ends.
func holdOpen(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintln(w, `{"served":true}`)
	_ = http.NewResponseController(w).Flush()
	<-r.Context().Done()
}

func TestARequestThatStaysOpenEndsWithItsProgram(t *testing.T) {
	r := newRelayFixture(t, Ports{}, holdOpen)
	for _, body := range []string{"", `{"health":"/healthz"}`} {
		conn, err := net.Dial("tcp", r.host)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "PUT /register/shop/127.0.0.1:9000?hold=true HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", r.host, len(body), body)
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		if line, err := bufio.NewReader(answer.Body).ReadString('\n'); line != "{\"served\":true}\n" {
			t.Fatalf("the first line is %q: %v", line, err)
		}
		asked := <-r.asked
		if asked.over.Err() != nil {
			t.Error("it has ended before its program")
		}
		conn.Close()
		r.until(asked.over, "the EDS server does not hear that the program has died")
	}
}

func TestAProgramAsksAgainWhenItsEDSServerHasDied(t *testing.T) {
	r := newRelayFixture(t, Ports{Consul: true}, holdOpen)
	answer := r.ask("PUT", "/register/shop/127.0.0.1:9000?hold=true", "")
	<-r.asked
	// The headers can arrive before the first line, so wait for the line before the server dies.
	body := bufio.NewReader(answer.Body)
	if line, err := body.ReadString('\n'); line != "{\"served\":true}\n" {
		t.Fatalf("the first line is %q: %v", line, err)
	}
	r.eds.CloseClientConnections()
	if rest, err := io.ReadAll(body); len(rest) > 0 || err != nil {
		t.Errorf("the response ended with %q and the error %v, want a normal end", rest, err)
	}
	r.eds.Listener.Close()
	for _, why := range []string{"does not answer: ", "this machine's agent is not connected to an EDS server: it was restarted"} {
		for path, kind := range map[string]string{"/register/shop/127.0.0.1:9000": "application/problem+json", "/v1/agent/service/register": "text/plain; charset=utf-8"} {
			answer := r.ask("PUT", path, "")
			if text := r.text(answer); answer.StatusCode != http.StatusServiceUnavailable || answer.Header.Get("Retry-After") != "1" || answer.Header.Get("Content-Type") != kind || !strings.Contains(text, why) {
				t.Errorf("%s: %s %v %s, want %q", path, answer.Status, answer.Header, text, why)
			}
		}
		r.relay.setDisconnected(errors.New("it was restarted"))
	}
}

func TestAProgramThatLeavesBetweenTwoEDSServersIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRelay(t.Context(), slog.New(slog.DiscardHandler))
		r.setDisconnected(errors.New("it was restarted"))
		time.AfterFunc(failoverTimeout/10, func() {
			acked := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"acked":true}`) }
			r.setTarget(&relayTarget{transport: new(http.Transport), Handler: http.HandlerFunc(acked)})
		})
		w := httptest.NewRecorder()
		r.ServeHTTP(w, httptest.NewRequest(http.MethodDelete, "http://localhost/register/shop/127.0.0.1:9000?wait=acked", nil))
		if text := w.Body.String(); text != `{"acked":true}` {
			t.Errorf("the answer is %s", text)
		}
	})
}

func TestNoRequestLeadsElsewhere(t *testing.T) {
	r := newRelayFixture(t, Ports{}, holdOpen)
	for _, path := range []string{
		"/", "/machine", "/register/../machine", "/containers/json", "/v1.41/containers/json", "/events", "/edsservice/shop", "/members", "/v1/catalog/services", "//register/a",
	} {
		for _, method := range []string{"GET", "POST", "PUT"} {
			if answer := r.ask(method, path, ""); answer.StatusCode != http.StatusNotFound && answer.StatusCode/100 != 3 {
				t.Errorf("%s %s: %s", method, path, answer.Status)
			}
		}
	}
	if len(r.asked) > 0 {
		t.Errorf("the EDS server is asked %s", (<-r.asked).RequestURI)
	}
}

func TestAPageInABrowserRegistersNothing(t *testing.T) {
	r := newRelayFixture(t, Ports{Consul: true}, func(http.ResponseWriter, *http.Request) {})
	const register, read = "/register/shop/127.0.0.1:9000", "/v1/catalog/services"
	for _, tt := range []struct {
		method, path string
		status       int
		header       []string
	}{
		{"PUT", register, http.StatusForbidden, []string{"Origin", "http://evil.example"}},
		{"PUT", register, http.StatusForbidden, []string{"Origin", "http://127.0.0.1:3000"}},
		{"PUT", register, http.StatusForbidden, []string{"Sec-Fetch-Site", "cross-site"}},
		{"PUT", register, http.StatusMisdirectedRequest, []string{"Host", "evil.example", "Origin", "http://evil.example"}}, // whose name now has this address
		{"GET", read, http.StatusMisdirectedRequest, []string{"Host", "evil.example"}},
		{"GET", read, http.StatusOK, nil},
		{"PUT", register, http.StatusOK, []string{"Host", "eds.internal"}}, // a program's name for it
	} {
		if answer := r.ask(tt.method, tt.path, "", tt.header...); answer.StatusCode != tt.status {
			t.Errorf("%s %s %q: %s, want %d", tt.method, tt.path, tt.header, answer.Status, tt.status)
		}
	}
	if len(r.asked) != 2 {
		t.Errorf("%d requests reach the EDS server", len(r.asked))
	}
}

func TestProgramsThatReadLeaveRoomForThoseThatRegister(t *testing.T) {
	r := newRelayFixture(t, Ports{Consul: true}, func(http.ResponseWriter, *http.Request) {})
	if !r.relay.readSlots.TryAcquire(maxConcurrentReads) {
		t.Fatal("somebody reads")
	}
	if answer := r.ask("GET", "/v1/health/service/shop", ""); answer.StatusCode != http.StatusTooManyRequests || answer.Header.Get("Retry-After") != "1" {
		t.Errorf("one more that reads: %s", answer.Status)
	}
	if answer := r.ask("PUT", "/register/shop/127.0.0.1:9000", ""); answer.StatusCode != http.StatusOK {
		t.Errorf("one that registers: %s", answer.Status)
	}
}

// singleConnListener is a listener with one connection.
type singleConnListener struct {
	conn   chan net.Conn
	closed context.Context
	close  context.CancelFunc
}

func (p singleConnListener) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conn:
		return conn, nil
	case <-p.closed.Done():
		return nil, net.ErrClosed
	}
}

func (p singleConnListener) Close() error { p.close(); return nil }

func (p singleConnListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestAnAnswerMayComeLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		r := newRelay(ctx, slog.New(slog.DiscardHandler))
		r.setTarget(&relayTarget{transport: new(http.Transport), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			select {
			case <-time.After(10 * time.Minute): // as long as Consul's clients wait
				w.WriteHeader(http.StatusAccepted)
			case <-r.Context().Done():
			}
		})})
		program, conn := net.Pipe()
		p := singleConnListener{conn: make(chan net.Conn, 1)}
		p.closed, p.close = context.WithCancel(ctx)
		p.conn <- conn
		var serving sync.WaitGroup
		serving.Go(func() { openPort{p, regapi.ConsulPaths}.serve(ctx, r) })
		fmt.Fprint(program, "GET /v1/health/service/shop?index=7 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if answer, err := http.ReadResponse(bufio.NewReader(program), nil); err != nil || answer.StatusCode != http.StatusAccepted {
			t.Errorf("%+v, %v", answer, err)
		}
		program.Close()
		stop()
		serving.Wait()
	})
}

// What stays open ends with the agent; a program that leaves is answered.
func TestAnAgentThatStopsAnswersWhatIsUnderWay(t *testing.T) {
	leave := make(chan struct{})
	r := newRelayFixture(t, Ports{}, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			holdOpen(w, r)
			return
		}
		<-leave
		fmt.Fprint(w, `{"acked":true}`)
	})
	open := r.ask("PUT", "/register/shop/127.0.0.1:9000?hold=true", "")
	<-r.asked
	answer := bufio.NewReader(open.Body)
	if line, err := answer.ReadString('\n'); err != nil || line != "{\"served\":true}\n" {
		t.Fatalf("%q, %v", line, err)
	}
	left := make(chan string)
	go func() { left <- r.text(r.ask("DELETE", "/register/shop/127.0.0.1:9000?wait=acked", "")) }()
	<-r.asked
	stopped := make(chan struct{})
	go func() { r.stop(); close(stopped) }()
	if rest, err := io.ReadAll(answer); err != nil || len(rest) > 0 {
		t.Errorf("the request that was open ends with %q, %v", rest, err)
	}
	close(leave)
	if text := <-left; text != `{"acked":true}` {
		t.Errorf("the program that leaves was answered %q", text)
	}
	<-stopped
}

func TestPortsAreForThisMachineAlone(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	at, free := netip.MustParseAddrPort(taken.Addr().String()), netip.MustParseAddrPort("127.0.0.1:0")
	for _, tt := range []struct {
		ports Ports
		open  int
		want  string
	}{
		{Ports{}, 0, ""},
		{Ports{HTTP: free, ConsulHTTP: free}, 2, ""},
		{Ports{HTTP: at}, 0, "is in use by another process"},
		{Ports{HTTP: free, ConsulHTTP: at}, 0, "is in use by another process"},
		{Ports{HTTP: netip.MustParseAddrPort("0.0.0.0:8080")}, 0, "option HTTP 0.0.0.0:8080 can be reached from other machines"},
		{Ports{ConsulHTTP: netip.MustParseAddrPort("10.0.0.7:8500")}, 0, "option ConsulHTTP 10.0.0.7:8500 can be reached from other machines"},
	} {
		open, err := tt.ports.open(t.Context())
		if len(open) != tt.open || (err == nil) != (tt.want == "") || (err != nil && !strings.Contains(err.Error(), tt.want)) {
			t.Errorf("%+v: %d ports are open, %v", tt.ports, len(open), err)
		}
		for _, p := range open {
			p.Close()
		}
	}
}
