package probe

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe/descriptors"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// soon limits the wait for a verdict that should not need the next scheduled probe.
const soon = 500 * time.Millisecond

// waitLimit limits the wait for an event that takes a few seconds at most on an idle machine.
const waitLimit = time.Minute

// onRealSockets runs a Prober that watches targets until the test ends. Every gossip ping has the result pings.
func onRealSockets(t testing.TB, pings bool, targets ...Target) *Prober {
	t.Helper()
	return startProber(t, Options{Ping: func(context.Context, Target) bool { return pings }}, targets...)
}

// startProber runs a Prober with the same dialer as an EDS server, until the test ends.
func startProber(t testing.TB, opts Options, targets ...Target) *Prober {
	t.Helper()
	opts.Dial = descriptors.New(descriptors.Options{Logger: slog.New(slog.DiscardHandler)}).Dial
	p := New(opts)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	p.Watch(sortedTargets(targets))
	return p
}

// await waits for a verdict and says how long it took. The limit is counted in ticks, which a ticker drops while this
// process is stalled, so a stall does not use it up.
func await(t testing.TB, p *Prober, key Key, want Verdict, limit time.Duration) time.Duration {
	t.Helper()
	began := time.Now()
	const step = 10 * time.Millisecond
	tick := time.NewTicker(step)
	defer tick.Stop()
	for left := limit; p.Evidence(key).Verdict != want; {
		if left <= 0 {
			t.Fatalf("the verdict is %q after %v, want %q", p.Evidence(key).Verdict, limit, want)
		}
		select {
		case <-p.Changed():
		case <-tick.C:
			left -= step
		}
	}
	return time.Since(began)
}

// listen opens a port that the kernel assigns to no other test, so it reliably refuses connections once it is closed.
func listen(t testing.TB) (net.Listener, netip.AddrPort) {
	t.Helper()
	port, err := freeport.Get()
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", localfleet.LoopbackAddr(port))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln, ln.Addr().(*net.TCPAddr).AddrPort()
}

func TestProcessIsMarkedDeadImmediatelyAfterSIGKILL(t *testing.T) {
	var took []time.Duration
	for range 20 {
		member, target := startMember(t, ownID)
		p := onRealSockets(t, false, target)
		await(t, p, target.Key, Good, waitLimit)
		member.signal(t, syscall.SIGKILL)
		took = append(took, await(t, p, target.Key, Dead, soon))
	}
	slices.Sort(took)
	median, worst := took[len(took)/2], took[len(took)-1]
	t.Logf("median %v, worst %v", median, worst)
	if median > 100*time.Millisecond {
		t.Errorf("detecting a kill took %v (median) and %v (worst), want a median of at most 100 ms", median, worst)
	}
}

func TestStoppedProcessIsUnhealthyUntilSIGCONT(t *testing.T) {
	for _, tt := range []struct {
		pings bool
		want  Verdict
	}{{false, Silent}, {true, Hanging}} {
		t.Run(string(tt.want), func(t *testing.T) {
			t.Parallel()
			member, target := startMember(t, ownID)
			p := onRealSockets(t, tt.pings, target)
			await(t, p, target.Key, Good, waitLimit)
			member.signal(t, syscall.SIGSTOP)
			out := await(t, p, target.Key, tt.want, waitLimit)
			time.Sleep(DefaultInterval) // The verdict must not change for a whole probe interval.
			if v := p.Evidence(target.Key).Verdict; v != tt.want {
				t.Errorf("the verdict is %q, want %q", v, tt.want)
			}
			member.signal(t, syscall.SIGCONT)
			back := await(t, p, target.Key, Good, soon)
			t.Logf("%s after %v, back after %v", tt.want, out, back)
		})
	}
}

func TestListeningPortIsUnhealthyUntilTheApplicationServesIt(t *testing.T) {
	t.Parallel()
	ln, addr := listen(t)
	target := Target{ID: ownID, Addr: addr, Kind: fleet.ProbeHTTP, Path: "/healthz"}
	p := onRealSockets(t, false, target)
	await(t, p, target.Key, Silent, waitLimit)
	server := &http.Server{Handler: healthHandler(ownID)}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	t.Logf("back after %v", await(t, p, target.Key, Good, soon))
	server.Close()
	<-served
	await(t, p, target.Key, Dead, soon)
}

func TestEndpointRefusingConnectionsIsMarkedDeadOnlyAfterItsGossipPortCloses(t *testing.T) {
	t.Parallel()
	gossip, gossipAddr := listen(t)
	ln, addr := listen(t)
	server := &http.Server{Handler: healthHandler(ownID)}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	target := Target{ID: ownID, Addr: addr, Kind: fleet.ProbeHTTP, Path: "/healthz", Gossip: gossipAddr}
	p := onRealSockets(t, true, target)
	await(t, p, target.Key, Good, waitLimit)
	server.Close()
	<-served
	t.Logf("refused after %v", await(t, p, target.Key, Refused, soon))
	gossip.Close()
	await(t, p, target.Key, Dead, 10*DefaultInterval) // The next probe finds it.
}

// reportRequests wraps next. The channel receives the arrival time of each request while a receiver is waiting.
func reportRequests(next http.Handler) (http.Handler, <-chan time.Time) {
	arrivals := make(chan time.Time)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case arrivals <- time.Now():
		default:
		}
		next.ServeHTTP(w, r)
	}), arrivals
}

// awaitRequestAfter waits for a request that arrives later than earliest.
func awaitRequestAfter(t *testing.T, arrivals <-chan time.Time, earliest time.Time) {
	t.Helper()
	for timeout := time.After(waitLimit); ; {
		select {
		case at := <-arrivals:
			if at.After(earliest) {
				return
			}
		case <-timeout:
			t.Fatalf("the server received no probe within %v", waitLimit)
		}
	}
}

// A real HTTP server closes either idle connections, or every connection after one response.
func TestHTTPServerThatClosesConnectionsStaysHealthy(t *testing.T) {
	for name, configure := range map[string]func(*http.Server){
		"idle connections": func(s *http.Server) {
			s.IdleTimeout = 50 * time.Millisecond
			s.ReadHeaderTimeout = 50 * time.Millisecond
		},
		"all connections": func(s *http.Server) { s.SetKeepAlivesEnabled(false) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln, addr := listen(t)
			handler, probed := reportRequests(healthHandler(uuid.Nil))
			server := &http.Server{Handler: handler}
			configure(server)
			served := make(chan error)
			go func() { served <- server.Serve(ln) }()
			target := Target{Addr: addr, Kind: fleet.ProbeHTTP, Path: "/"}
			p := onRealSockets(t, false, target)
			await(t, p, target.Key, Good, waitLimit)
			since := p.Evidence(target.Key).Since
			awaitRequestAfter(t, probed, time.Now().Add(2*DefaultInterval))
			if e := p.Evidence(target.Key); e.Verdict != Good || !e.Since.Equal(since) {
				t.Errorf("the evidence is %+v, want good throughout", e)
			}
			server.Close()
			<-served
		})
	}
}

// The prober is stopped for long enough that the endpoint closes the idle connection. When it resumes, it must not
// blame the endpoint.
func TestEndpointStaysHealthyWhenTheProberResumesAfterSIGSTOP(t *testing.T) {
	for i := range 3 { // Each run pauses at a different point between two probes.
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			ln, addr := listen(t)
			handler, probed := reportRequests(healthHandler(uuid.Nil))
			server := &http.Server{Handler: handler, IdleTimeout: time.Second}
			served := make(chan error)
			go func() { served <- server.Serve(ln) }()
			prober := start(t, "prober", addr.String())
			if got := prober.line(t); got != string(Good) {
				t.Fatalf("the first verdict is %q, want good", got)
			}
			time.Sleep(time.Duration(i) * DefaultInterval / 3) // This sets where in the interval the pause begins.
			prober.suspend(t)
			time.Sleep(1500 * time.Millisecond) // The pause must outlast pauseThreshold and the server's idle timeout.
			prober.signal(t, syscall.SIGCONT)
			if got := prober.line(t); got != "woke" {
				t.Fatalf("after the pause the prober wrote %q, want \"woke\"", got)
			}
			// A wrong verdict would appear within one full probe interval.
			awaitRequestAfter(t, probed, time.Now().Add(DefaultInterval))
			prober.signal(t, syscall.SIGTERM)
			var rest []string
			for prober.out.Scan() {
				rest = append(rest, prober.out.Text())
			}
			if len(rest) > 0 {
				t.Errorf("after waking the prober wrote %q, want nothing", rest)
			}
			server.Close()
			<-served
		})
	}
}

// The check sends empty UDP packets. Members ignore them, and the kernel reports an error if nothing is listening.
func TestUDPPortIsUnreachableOnlyWhereNothingListens(t *testing.T) {
	t.Parallel()
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	port := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	w := &watcher{loop: newLoop(t.Context(), New(Options{}))}
	if result := w.checkUDPPort(t.Context(), port); result != resultNoAnswer {
		t.Errorf("the result for an open port is %v, want resultNoAnswer", result)
	}
	if n, _, err := conn.ReadFromUDPAddrPort(make([]byte, 1)); n != 0 || err != nil {
		t.Errorf("the port received %d bytes (%v), want an empty packet", n, err)
	}
	conn.Close()
	if result := w.checkUDPPort(t.Context(), port); result != resultRefused {
		t.Errorf("the result for a closed port is %v, want resultRefused", result)
	}
}

// Some applications serve their health check endpoint on a separate port.
func TestHealthCheckIsSentToTheConfiguredPort(t *testing.T) {
	serving, addr := listen(t)
	defer serving.Close() // This port accepts connections but never responds.
	healthListener, healthAddr := listen(t)
	status := make(chan int, 1)
	status <- http.StatusOK
	go func() {
		_ = http.Serve(healthListener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			code := <-status
			status <- code
			if r.Host != healthAddr.String() {
				code = http.StatusBadRequest
			}
			w.WriteHeader(code)
		}))
	}()
	application := Target{ID: uuid.New(), Addr: addr, Kind: fleet.ProbeHTTP, Path: "/", Port: healthAddr.Port(), ThirdParty: true, Registered: true, Interval: 100 * time.Millisecond}
	p := onRealSockets(t, false, application)
	await(t, p, application.Key, Good, waitLimit)
	<-status
	status <- http.StatusServiceUnavailable
	await(t, p, application.Key, Failing, waitLimit)
}
