package routing

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemd"
	"github.com/rollcall-fleet/rollcall/e2e/harness/systemdhost"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const oldKernelTCPListener = "127.0.0.1:10001"

func TestReleaseLostMachinesConnectionsEndOnAnOldKernel(t *testing.T) {
	harness.Parallel(t)
	f := newOldKernelFleet(t, 2)
	f.addEchoService("plain", 1, "http1")
	f.addEchoService("multiplexed", 1, "h2")
	f.addEchoService("secure", 1, "https")
	f.AddDynamicEnvoy(envoy.DeltaADS, "--tcp", oldKernelTCPListener+"=plain")
	const savedListener = "127.0.0.1:10002"
	saved := f.Bootstrap(envoy.GRPC, "--service", "plain", "--listen", savedListener, "--admin", "127.0.0.1:9902")
	must.Get(f.StartEnvoyWithBootstrap(f.WriteYAML("saved.yaml", saved)))(t)

	f.assertEndWithHost(1, []*echoStream{
		f.openEcho(0, f.Addresses.Listener, "plain"),
		f.openEcho(0, f.Addresses.Listener, "multiplexed"),
		f.openEcho(0, f.Addresses.Listener, "secure"),
		f.openEcho(0, oldKernelTCPListener, "plain"),
		f.openEcho(0, savedListener, "plain"),
	})
}

func TestReleasePackagedUnitClosesAPoolToALostMachineOnAnOldKernel(t *testing.T) {
	harness.Parallel(t)
	systemd.Reserve(t)
	f := newOldKernelFleet(t, 2)
	f.addEchoService("db", 1, "http1")
	m := &systemd.Host{Fleet: f.Fleet, Machine: systemd.Boot(t, systemdhost.Options{Network: f.network.Namespace(0)})}
	m.WriteFile("/usr/bin/rollcall", 0o755, onOldKernel("/usr/bin/rollcall-eds", unix.SECCOMP_RET_ALLOW))
	m.WriteFile("/usr/bin/rollcall-eds", 0o755, harness.ReadFile(t, harness.Binary+"-eds"))
	m.WriteFile("/usr/local/bin/envoy", 0o755, harness.ReadFile(t, harness.EnvoyPath))
	m.WriteFile("/etc/systemd/system/rollcall-envoy.service", 0o644, harness.ReadFile(t, "packaging/systemd/rollcall-envoy.service"))
	m.WriteFile("/etc/rollcall/envoy.yaml", 0o644, []byte("dynamic: true\ntcp: ['"+oldKernelTCPListener+"=db']\n"))
	m.Sh("useradd --system --user-group rollcall; useradd --system --user-group rollcall-envoy; systemctl daemon-reload")

	var pool []*echoStream
	for _, verb := range []string{"start", "reload"} { // Half of the pool stays with the old Envoy.
		m.Sh("systemctl " + verb + " rollcall-envoy")
		for range 5 {
			pool = append(pool, f.openEcho(0, oldKernelTCPListener, "db"))
		}
	}
	if hasRetransmitCap(t, localfleet.NewAPIVia(f.Addresses.Admin, f.network.Dialer(0))) {
		t.Fatal("the old kernel is not emulated")
	}
	f.assertEndWithHost(1, pool)
}

func TestReleasePausesAndShortFaultsEndNoConnectionOnAnOldKernel(t *testing.T) {
	harness.Parallel(t)
	const steadyHost, flakyHost, callerHost = 1, 2, 3
	f := newOldKernelFleet(t, 4)
	f.addEchoService("steady", steadyHost, "http1")
	f.addEchoService("flaky", flakyHost, "http1")
	listener := net.JoinHostPort(f.network.Addr(0), "10000")
	f.AddDynamicEnvoy(envoy.DeltaADS, "--listen", listener, "--tcp", oldKernelTCPListener+"=steady")
	f.AwaitHealthyCount("steady", 1)

	var requests sync.WaitGroup
	defer requests.Wait()
	const beyondAllBuffers = 32 << 20
	requests.Go(func() { f.assertSurvivesPause(listener, beyondAllBuffers) })
	requests.Go(func() { f.assertSurvivesPause(oldKernelTCPListener, beyondAllBuffers) })
	requests.Go(func() { f.assertSurvivesPause(listener, 0) }) // This is a long poll.

	busy := f.openEcho(0, listener, "flaky")
	for _, fault := range []time.Duration{10 * time.Second, 20 * time.Second} {
		f.cut(flakyHost, true)
		must.NoError(t, busy.send("x"))
		time.Sleep(fault)
		f.cut(flakyHost, false)
		must.NoError(t, busy.receive())
	}

	// The application's second byte is on its way to the caller while the caller is offline.
	caller := f.openEcho(callerHost, listener, "steady")
	must.NoError(t, caller.send(echoTwice))
	must.NoError(t, caller.receive())
	f.cut(callerHost, true)
	time.Sleep(45 * time.Second)
	f.cut(callerHost, false)
	must.NoError(t, caller.receive())
}

// oldKernelFleet has an EDS server on host 0, where Envoys run without TCP_RTO_MAX_MS.
type oldKernelFleet struct {
	*harness.Fleet
	network *netns.Net
}

func newOldKernelFleet(t *testing.T, hosts int) oldKernelFleet {
	h, network := newHarnessInNetwork(t, hosts)
	useOldKernel(h, unix.SECCOMP_RET_ALLOW)
	h.AddEDS()
	return oldKernelFleet{h, network}
}

func (f oldKernelFleet) cut(host int, disconnect bool) {
	must.NoError(f.T, f.network.Cut(harness.Context(f.T), host, disconnect))
}

// addEchoService runs echoBytes and countAfterPause on a host, as the only endpoint of a service.
func (f oldKernelFleet) addEchoService(service string, host int, protocol string) {
	mux := http.NewServeMux()
	mux.HandleFunc("/echo", echoBytes)
	mux.HandleFunc("/pause/{duration}", countAfterPause)
	app := &httptest.Server{Config: &http.Server{Handler: mux, ReadHeaderTimeout: harness.Timeout, Protocols: new(http.Protocols)}}
	app.Config.Protocols.SetHTTP1(true)
	app.Config.Protocols.SetUnencryptedHTTP2(true)
	must.NoError(f.T, f.network.Within(host, func() (err error) {
		config := net.ListenConfig{KeepAlive: -1} // The application's probes would break the silence that the tests need.
		app.Listener, err = config.Listen(f.T.Context(), "tcp", net.JoinHostPort(f.network.Addr(host), "0"))
		return err
	}))
	if protocol == "https" {
		app.StartTLS()
	} else {
		app.Start()
	}
	f.T.Cleanup(func() { _ = app.Config.Close() })
	path := "/edsservice/" + service
	f.Request(http.StatusCreated, http.MethodPost, path, harness.WeightedHosts(map[string]int{app.Listener.Addr().String(): 1}))
	f.Request(http.StatusOK, http.MethodPatch, path, fmt.Sprintf(`{"protocol":%q}`, protocol))
}

// echoTwice is the byte that echoBytes sends again after two seconds.
const echoTwice = "2"

// echoBytes sends back each byte of a request's body at once.
func echoBytes(w http.ResponseWriter, r *http.Request) {
	// The caller notices any error, because its echo is missing.
	controller := http.NewResponseController(w)
	_ = controller.EnableFullDuplex()
	received := make([]byte, 1)
	echo := func() {
		_, _ = w.Write(received)
		_ = controller.Flush()
	}
	for {
		if _, err := io.ReadFull(r.Body, received); err != nil {
			return
		}
		echo()
		if string(received) == echoTwice {
			time.Sleep(2 * time.Second)
			echo()
		}
	}
}

// countAfterPause waits before it reads a request's body, and responds with the body's size.
func countAfterPause(w http.ResponseWriter, r *http.Request) {
	pause, _ := time.ParseDuration(r.PathValue("duration"))
	time.Sleep(pause)
	size, _ := io.Copy(io.Discard, r.Body)
	fmt.Fprint(w, size)
}

// assertSurvivesPause posts size bytes to the service "steady", which reads them only after 100 s.
func (f oldKernelFleet) assertSurvivesPause(listener string, size int) {
	caller := http.Client{Timeout: 5 * time.Minute, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return f.network.Dialer(0)(ctx, network, listener)
		},
	}}
	got, err := harness.ReadResponse(caller.Post("http://steady/pause/100s", "", strings.NewReader(strings.Repeat("x", size))))
	if err != nil || got.Text != fmt.Sprint(size) {
		f.T.Errorf("%d bytes to %s: got %+v and the error %v", size, listener, got, err)
	}
}

// echoStream is an unfinished request to echoBytes. It keeps one of Envoy's connections to the endpoint in use.
type echoStream struct {
	name     string
	conn     net.Conn
	response io.Reader
}

// openEcho opens a stream from a host, as soon as Envoy can reach the service.
func (f oldKernelFleet) openEcho(host int, listener, service string) *echoStream {
	s := &echoStream{name: service + " at " + listener}
	f.Eventually(s.name, harness.Paced(func(ctx context.Context) error {
		conn, err := f.network.Dialer(host)(ctx, "tcp", listener)
		if err != nil {
			return err
		}
		f.T.Cleanup(func() { _ = conn.Close() })
		s.conn = conn
		if err := s.send("POST /echo HTTP/1.1\r\nHost: " + service + "\r\nContent-Length: 100\r\n\r\nx"); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return err
		}
		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		s.response = response.Body
		return s.receive()
	}))
	return s
}

// send also sets the deadline for receiving the echo.
func (s *echoStream) send(data string) error {
	if err := s.conn.SetDeadline(time.Now().Add(90 * time.Second)); err != nil {
		return err
	}
	_, err := io.WriteString(s.conn, data)
	return err
}

func (s *echoStream) receive() error {
	_, err := io.CopyN(io.Discard, s.response, 1)
	return err
}

// assertEndWithHost disconnects a host, and then sends data on each stream, which suspends TCP keepalive.
func (f oldKernelFleet) assertEndWithHost(host int, streams []*echoStream) {
	for _, s := range streams {
		must.NoError(f.T, errors.Join(s.send("x"), s.receive()))
	}
	stalls := harness.StartStallMeter(f.T)
	f.cut(host, true)
	lostAt := time.Now()
	for _, s := range streams {
		must.NoError(f.T, s.send("x"))
	}
	for _, s := range streams {
		if err := s.receive(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			f.T.Errorf("%s was not closed: %v", s.name, err)
		}
	}
	f.T.Logf("the connections ended after %s", time.Since(lostAt))
	if took := stalls.Elapsed(lostAt, time.Now()); took > 40*time.Second {
		f.T.Errorf("the connections ended after %s, want at most 40 s", took)
	}
}
