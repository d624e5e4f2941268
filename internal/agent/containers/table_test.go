package containers

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// TestASignalThatEndsAContainerTakesItOut has the answer to each signal: by docker stop, which sends that of the image first, or
// docker kill.
func TestASignalThatEndsAContainerTakesItOut(t *testing.T) {
	now := time.Now()
	for _, tt := range []struct {
		image  string // its STOPSIGNAL
		signal syscall.Signal
		out    bool
	}{
		{"", syscall.SIGTERM, true},
		{"", syscall.SIGKILL, true},
		{"", syscall.SIGINT, true},
		{"", syscall.SIGHUP, false},  // most read their configuration again
		{"", syscall.SIGQUIT, false}, // a JVM prints its threads
		{"", syscall.SIGUSR1, false},
		{"", 0, false},                     // Podman does not say which
		{"SIGQUIT", syscall.SIGQUIT, true}, // nginx
		{"QUIT", syscall.SIGQUIT, true},
		{"3", syscall.SIGQUIT, true},
		{"SIGWINCH", syscall.SIGWINCH, true}, // Apache
		{"SIGWINCH", syscall.SIGTERM, true},
		{"SIGRTMIN+3", 37, true}, // systemd
		{"nonsense", syscall.SIGHUP, false},
	} {
		c := recordedContainer(t, "published")
		c.Config.StopSignal = tt.image
		var table containerTable
		table.put(c, home)
		table.recordSignal(c.ID, int(tt.signal), now, now)
		served := table.snapshot(now).endpoints
		if out := !served[0].Ready; out != tt.out || out != (served[0].Member.Endpoint.Health == "draining") {
			t.Errorf("%s to a container with STOPSIGNAL %q: out of service is %v, want %v", tt.signal, tt.image, out, tt.out)
		}
	}
}

func TestStopIsOverdueAMinuteAfterItsTimeout(t *testing.T) {
	c := recordedContainer(t, "published")
	c.Config.StopTimeout = 30
	var table containerTable
	table.put(c, home)
	now := time.Now()
	if next := table.nextExpiry(now); !next.IsZero() {
		t.Errorf("something happens by itself at %s", next)
	}
	table.recordSignal(c.ID, int(syscall.SIGTERM), now, now)
	back := table.nextExpiry(now)
	if after := back.Sub(now); after != 90*time.Second {
		t.Errorf("it is overdue after %s, want its time to stop and a minute", after)
	}
	table.put(recordedContainer(t, "published"), home) // an event comes, and the engine knows nothing of signals
	for at, isOverdue := range map[time.Time]bool{now: false, back.Add(-time.Millisecond): false, back: true} {
		e := table.snapshot(at).endpoints[0]
		if e.IsStopOverdue != isOverdue || e.Ready != isOverdue || e.Member.Endpoint.Health != fleet.Draining {
			t.Errorf("after %s it is %+v, want it draining, and overdue: %v", at.Sub(now), e, isOverdue)
		}
	}
}

func TestWhatCameToAnInstanceDoesNotCountForTheNext(t *testing.T) {
	old, next := recordedContainer(t, "published"), recordedContainer(t, "published")
	next.State.StartedAt = time.Now().Format(time.RFC3339Nano)
	var table containerTable
	table.put(old, home)
	table.recordSignal(old.ID, int(syscall.SIGKILL), time.Now(), time.Now())
	table.recordExit(old.ID, old.instance())
	if served := table.snapshot(time.Now()).endpoints; len(served) != 0 {
		t.Errorf("its process has ended, and it is served: %+v", served)
	}
	table.put(old, home) // the engine does not know yet
	if served := table.snapshot(time.Now()).endpoints; len(served) != 0 {
		t.Errorf("the engine brings it back: %+v", served)
	}
	table.put(next, home)
	table.recordExit(old.ID, old.instance())                                                   // late
	table.recordSignal(old.ID, int(syscall.SIGKILL), time.Now().Add(-time.Minute), time.Now()) // an event of before
	if served := table.snapshot(time.Now()).endpoints; len(served) != 1 || !served[0].Ready || served[0].Instance == old.instance() {
		t.Errorf("after its start there is %+v", served)
	}
}

func TestAnAddressIsOfOneServiceAlone(t *testing.T) {
	c, joins := recordedContainer(t, "published", "rollcall.service=shop", "rollcall.admin.port=8080"), recordedContainer(t, "joins")
	var table containerTable
	table.put(joins, home)
	table.put(c, home)
	v := table.snapshot(time.Now())
	const also = "10.1.0.7:33593 is also the address of service %q of container %s: give each a port of its own"
	want := []string{
		"admin at 10.1.0.7:33593, inside 10.88.0.2:8080, checked by tcp", // Its container is the older one.
		"shop refused: " + fmt.Sprintf(also, "admin", "published"), "shop refused: " + fmt.Sprintf(also, "admin", "published"),
	}
	if got := formatResults(v.endpoints, v.refused); got != strings.Join(want, "\n") {
		t.Errorf("got %s\nwant %s", got, strings.Join(want, "\n"))
	}
}

// An engine may be slow to answer about a container that an earlier agent has registered.
func TestContainerThatCannotBeReadIsNotForgotten(t *testing.T) {
	c := recordedContainer(t, "published")
	var table containerTable
	unread := func() int {
		n := 0
		for _, r := range table.snapshot(time.Now()).refused {
			if r.InspectFailed {
				n++
			}
		}
		return n
	}
	table.replace(map[string]*container{c.ID: nil}, home)
	if unread() != 1 {
		t.Error("nothing says that it runs")
	}
	table.put(c, home)
	table.replace(map[string]*container{c.ID: nil}, home)
	if v := table.snapshot(time.Now()); unread() != 0 || len(v.endpoints) != 1 {
		t.Errorf("what was read before does not count: %+v", v)
	}
	table.replace(map[string]*container{c.ID: nil, "another": nil}, home)
	table.remove("another")
	if unread() != 0 {
		t.Error("it does not exist any more, and is said to run")
	}
}
