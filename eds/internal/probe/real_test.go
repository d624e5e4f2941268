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
)

// soon is before the next probe would have found it, on most days.
const soon = 500 * time.Millisecond

// waitLimit limits the wait for an event that takes a few seconds at most on an idle machine.
const waitLimit = time.Minute

// onRealSockets runs a Prober that watches targets, until the test ends. Their
// gossip says what pings says.
func onRealSockets(t testing.TB, pings bool, targets ...Target) *Prober {
	t.Helper()
	return running(t, Options{Ping: func(context.Context, Target) bool { return pings }}, targets...)
}

// running is a Prober that dials as an EDS server's does, until the test ends.
func running(t testing.TB, opts Options, targets ...Target) *Prober {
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
	p.Watch(listOf(targets))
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
			t.Fatalf("%q after %v, want %q", p.Evidence(key).Verdict, limit, want)
		}
		select {
		case <-p.Changed():
		case <-tick.C:
			left -= step
		}
	}
	return time.Since(began)
}

// listen opens a port that refuses once it is closed: the kernel gives it to no other test.
func listen(t testing.TB) (net.Listener, netip.AddrPort) {
	t.Helper()
	port, err := localfleet.FreePort()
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

func TestKilledProcessIsDeadAtOnce(t *testing.T) {
	var took []time.Duration
	for range 20 {
		member, target := startMember(t, me)
		p := onRealSockets(t, false, target)
		await(t, p, target.Key, Good, waitLimit)
		member.signal(t, syscall.SIGKILL)
		took = append(took, await(t, p, target.Key, Dead, soon))
	}
	slices.Sort(took)
	median, worst := took[len(took)/2], took[len(took)-1]
	t.Logf("median %v, worst %v", median, worst)
	if median > 100*time.Millisecond {
		t.Errorf("a kill was seen after %v in median, %v at worst", median, worst)
	}
}

func TestStoppedProcessIsSilentUntilItContinues(t *testing.T) {
	for _, tt := range []struct {
		pings bool
		want  Verdict
	}{{false, Silent}, {true, Hanging}} {
		t.Run(string(tt.want), func(t *testing.T) {
			t.Parallel()
			member, target := startMember(t, me)
			p := onRealSockets(t, tt.pings, target)
			await(t, p, target.Key, Good, waitLimit)
			member.signal(t, syscall.SIGSTOP)
			out := await(t, p, target.Key, tt.want, waitLimit)
			time.Sleep(DefaultInterval) // The verdict must not change for a whole probe interval.
			if v := p.Evidence(target.Key).Verdict; v != tt.want {
				t.Errorf("%q, want %q", v, tt.want)
			}
			member.signal(t, syscall.SIGCONT)
			back := await(t, p, target.Key, Good, soon)
			t.Logf("%s after %v, back after %v", tt.want, out, back)
		})
	}
}

func TestPortThatOnlyTheKernelServes(t *testing.T) {
	t.Parallel()
	ln, addr := listen(t)
	target := Target{Key: Key{ID: me, Addr: addr}, Kind: fleet.ProbeHTTP, Path: "/healthz"}
	p := onRealSockets(t, false, target)
	await(t, p, target.Key, Silent, waitLimit)
	server := &http.Server{Handler: answer(me)}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	t.Logf("back after %v", await(t, p, target.Key, Good, soon))
	server.Close()
	<-served
	await(t, p, target.Key, Dead, soon)
}

func TestRefusalWithTheGossipPortOpen(t *testing.T) {
	t.Parallel()
	gossip, gossipAddr := listen(t)
	ln, addr := listen(t)
	server := &http.Server{Handler: answer(me)}
	served := make(chan error)
	go func() { served <- server.Serve(ln) }()
	target := Target{Key: Key{ID: me, Addr: addr}, Kind: fleet.ProbeHTTP, Path: "/healthz", Gossip: gossipAddr}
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

// A real server that closes idle connections, and each after an answer.
func TestRealServerThatClosesConnections(t *testing.T) {
	for name, configure := range map[string]func(*http.Server){
		"idle ones": func(s *http.Server) {
			s.IdleTimeout = 50 * time.Millisecond
			s.ReadHeaderTimeout = 50 * time.Millisecond
		},
		"all": func(s *http.Server) { s.SetKeepAlivesEnabled(false) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln, addr := listen(t)
			handler, probed := reportRequests(answer(uuid.Nil))
			server := &http.Server{Handler: handler}
			configure(server)
			served := make(chan error)
			go func() { served <- server.Serve(ln) }()
			target := Target{Key: Key{Addr: addr}, Kind: fleet.ProbeHTTP, Path: "/"}
			p := onRealSockets(t, false, target)
			await(t, p, target.Key, Good, waitLimit)
			since := p.Evidence(target.Key).Since
			awaitRequestAfter(t, probed, time.Now().Add(2*DefaultInterval))
			if e := p.Evidence(target.Key); e.Verdict != Good || !e.Since.Equal(since) {
				t.Errorf("%+v", e)
			}
			server.Close()
			<-served
		})
	}
}

// A prober that is stopped for longer than it takes to judge finds on waking that
// its connection was closed meanwhile, and gives no verdict.
func TestStoppedProberGivesNoVerdict(t *testing.T) {
	for i := range 3 { // each at another moment between two probes
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			ln, addr := listen(t)
			handler, probed := reportRequests(answer(uuid.Nil))
			server := &http.Server{Handler: handler, IdleTimeout: time.Second}
			served := make(chan error)
			go func() { served <- server.Serve(ln) }()
			prober := start(t, "prober", addr.String())
			if got := prober.line(t); got != string(Good) {
				t.Fatalf("%q", got)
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

// Empty packets to a UDP port: the kernel says that nothing listens, members ignore them.
func TestUDPPortIsUnreachableOnlyWhereNothingListens(t *testing.T) {
	t.Parallel()
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.1:0")))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	port := conn.LocalAddr().(*net.UDPAddr).AddrPort()
	w := &watcher{loop: newLoop(t.Context(), New(Options{}))}
	if said := w.checkUDPPort(t.Context(), port); said != resultNoAnswer {
		t.Errorf("an open port says %v", said)
	}
	if n, _, err := conn.ReadFromUDPAddrPort(make([]byte, 1)); n != 0 || err != nil {
		t.Errorf("it received %d bytes (%v), want an empty packet", n, err)
	}
	conn.Close()
	if said := w.checkUDPPort(t.Context(), port); said != resultRefused {
		t.Errorf("a closed port says %v", said)
	}
}

// Some programs have their health page at a port of its own.
func TestAnotherPortIsAskedForTheHealthOfAProgram(t *testing.T) {
	serving, addr := listen(t)
	defer serving.Close() // which accepts, and answers nothing
	pages, page := listen(t)
	status := make(chan int, 1)
	status <- http.StatusOK
	go func() {
		_ = http.Serve(pages, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			code := <-status
			status <- code
			if r.Host != page.String() {
				code = http.StatusBadRequest
			}
			w.WriteHeader(code)
		}))
	}()
	program := Target{Key: Key{ID: uuid.New(), Addr: addr}, Kind: fleet.ProbeHTTP, Path: "/", Port: page.Port(), ThirdParty: true, Registered: true, Interval: 100 * time.Millisecond}
	p := onRealSockets(t, false, program)
	await(t, p, program.Key, Good, waitLimit)
	<-status
	status <- http.StatusServiceUnavailable
	await(t, p, program.Key, Failing, waitLimit)
}
