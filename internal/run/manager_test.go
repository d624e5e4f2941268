package run

import (
	"context"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// stubRegistration is a registration in a state, and what a service manager hears of it.
type stubRegistration struct {
	fakeRegistration
	joined, ready chan struct{}
	status        upstream.Status
}

func (r stubRegistration) Joined() <-chan struct{} { return r.joined }
func (r stubRegistration) Ready() <-chan struct{}  { return r.ready }
func (r stubRegistration) Status() upstream.Status { return r.status }

func TestStartedMeansWhatTheOperatorSays(t *testing.T) {
	done, never := make(chan struct{}), make(chan struct{})
	close(done)
	waits := upstream.Status{Health: fleet.Healthy, Joined: true, EDSServers: 1}
	serves, drains := waits, waits
	serves.Ready, drains.Draining = true, []string{"envoy-7 still has it"}
	unlinked, rejected := waits, waits
	unlinked.Gossip = netip.MustParseAddrPort("10.0.0.7:7951")
	unlinked.Unlinked = []netip.AddrPort{netip.MustParseAddrPort("10.0.0.5:7946")}
	rejected.Refused = "no UDP"
	named := serves
	named.Service, named.Address = "shop", netip.MustParseAddrPort("10.0.0.7:9001")
	noShare, needed := waits, serves
	noShare.NoShare, needed.Needed = "version=2 gets 0 %", "95 % would fail"
	const unaccepted = "STATUS=no EDS server has accepted the endpoint: check that TCP and UDP to 10.0.0.7:7951 are allowed"
	for name, tt := range map[string]struct {
		member  stubRegistration
		serving bool
		timeout time.Duration
		want    []string
	}{
		"in the pool":              {stubRegistration{joined: done, ready: never, status: waits}, false, time.Hour, []string{"STATUS=waiting for the first Envoy to have the endpoint", "READY=1", "ERRNO=0"}},
		"in service":               {stubRegistration{joined: done, ready: done, status: serves}, true, time.Hour, []string{"STATUS=in service", "READY=1", "ERRNO=0"}},
		"in service, but too slow": {stubRegistration{joined: done, ready: never, status: waits}, true, time.Millisecond, []string{"STATUS=waiting for the first Envoy to have the endpoint", "READY=1", "ERRNO=110"}},
		"not in service yet":       {stubRegistration{joined: done, ready: never, status: waits}, true, time.Hour, []string{"STATUS=waiting for the first Envoy to have the endpoint"}},
		"its version has 0%":       {stubRegistration{joined: done, ready: never, status: noShare}, true, time.Hour, []string{"STATUS=the service's split keeps it out: version=2 gets 0 %"}},
		"the last of its group":    {stubRegistration{joined: done, ready: done, status: needed}, true, time.Hour, []string{"STATUS=in service; warning: 95 % would fail"}},
		"not accepted yet":         {stubRegistration{joined: done, ready: never, status: unlinked}, false, time.Hour, []string{unaccepted, "READY=1", "ERRNO=115"}},
		"with its endpoint":        {stubRegistration{joined: done, ready: done, status: named}, true, time.Hour, []string{"STATUS=shop at 10.0.0.7:9001: in service"}},
		"rejected":                 {stubRegistration{joined: done, ready: never, status: rejected}, false, time.Hour, []string{"STATUS=an EDS server refuses the endpoint: no UDP", "READY=1", "ERRNO=111"}},
		"drains":                   {stubRegistration{joined: never, status: drains}, false, time.Hour, []string{"STATUS=drains: envoy-7 still has it", "EXTEND_TIMEOUT_USEC=10000000"}},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "notify")
			conn, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			t.Setenv("NOTIFY_SOCKET", path)
			m := Manager{Manager: systemd.Open(), Serving: tt.serving, Timeout: tt.timeout}
			defer m.Close()
			ctx, cancel := context.WithCancel(t.Context())
			over := make(chan struct{})
			go func() { defer close(over); m.reportStatus(ctx, tt.member) }()
			var got []string
			for len(got) < len(tt.want) {
				b := make([]byte, 1000)
				_ = conn.SetReadDeadline(time.Now().Add(10 * time.Second))
				n, err := conn.Read(b)
				if err != nil {
					t.Fatalf("after %q: %v", got, err)
				}
				got = append(got, strings.Split(string(b[:n]), "\n")...)
			}
			cancel()
			<-over
			if !slices.Equal(got, tt.want) {
				t.Errorf("%q, want %q", got, tt.want)
			}
		})
	}
}

func TestTheServiceManagerHearsOfAStopOfThisProcessAlone(t *testing.T) {
	for name, tt := range map[string]struct {
		scenario
		want int // how often
	}{
		"a program that hangs is started again": {scenario{lives: []programBehavior{{lasts: time.Second, code: 1}, {sick: []span{{0, ever}}}, {lasts: time.Second}}, restart: true}, 0},
		"SIGTERM":                               {scenario{lives: []programBehavior{{}}, signals: map[time.Duration]syscall.Signal{time.Second: syscall.SIGTERM}}, 2},
		"a program that never gets healthy":     {scenario{lives: []programBehavior{{sick: []span{{0, ever}}}}}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			heard := listen(t)
			runScenario(t, tt.scenario)
			if got := strings.Count(heard(), systemd.Stopping); got != tt.want {
				t.Errorf("it hears %d times that this process stops, want %d", got, tt.want)
			}
		})
	}
}

func TestTheServiceManagerIsAskedForTheTimeThatAStartMayTake(t *testing.T) {
	heard := listen(t)
	logs := logsOf(t, programBehavior{})
	asks := systemd.ExtendTimeout(DefaultStartTimeout + DefaultReadyTimeout + timeoutExtension)
	if got := strings.Count(heard(), asks); got != len(logs) {
		t.Errorf("%d of %d commands ask for it", got, len(logs))
	}
}

// listen is the service manager of what starts after it, and returns what ends that and says all that it heard.
func listen(t *testing.T) (heard func() string) {
	t.Helper()
	address := &net.UnixAddr{Name: filepath.Join(t.TempDir(), "notify"), Net: "unixgram"}
	conn, err := net.ListenUnixgram("unixgram", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("NOTIFY_SOCKET", address.Name)
	const over = "over"
	all := make(chan string)
	go func() {
		defer conn.Close()
		text, b := "", make([]byte, 1000)
		for !strings.HasSuffix(text, over) {
			n, err := conn.Read(b)
			if err != nil {
				break
			}
			text += "\n" + string(b[:n])
		}
		all <- text
	}()
	return func() string {
		last, err := net.DialUnix("unixgram", nil, address)
		if err != nil {
			t.Fatal(err)
		}
		defer last.Close()
		if _, err := last.Write([]byte(over)); err != nil {
			t.Fatal(err)
		}
		return <-all
	}
}
