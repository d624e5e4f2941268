package envoyreports

import (
	"context"
	"errors"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// fixture is a Table with a clock, in a fleet that knows every Envoy while isClient is set.
type fixture struct {
	*Table
	t        *testing.T
	now      time.Time
	from     netip.Addr
	isClient bool
	lookups  int
	requests map[string]uint32 // The counted requests to the service shop, by Envoy.
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{
		t:        t,
		now:      time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC),
		from:     netip.MustParseAddr("10.0.0.7"),
		isClient: true,
		requests: make(map[string]uint32),
	}
	f.Table = New(func(context.Context, string, netip.Addr) (string, bool) {
		f.lookups++
		return "web-3", f.isClient
	}, func(envoy string, services map[string]client.OutcomeCounts) {
		f.requests[envoy] += services["shop"].Requests
	})
	return f
}

func reportOf(process string) client.EnvoyReport {
	return client.EnvoyReport{Node: "edge", Listener: "0.0.0.0:443", Process: process}
}

func exitOf(process string, requested bool) client.EnvoyReport {
	r := reportOf(process)
	r.Exit = &client.EnvoyExit{Requested: requested, Cause: "signal: killed"}
	return r
}

func (f *fixture) try(after time.Duration, r client.EnvoyReport) error {
	f.now = f.now.Add(after)
	return f.Put(f.t.Context(), f.now, f.from, r)
}

func (f *fixture) send(after time.Duration, r client.EnvoyReport) {
	f.t.Helper()
	if err := f.try(after, r); err != nil {
		f.t.Fatal(err)
	}
}

// wantProblem checks that there is one Envoy, whose problem contains want. An empty want means no problem.
func (f *fixture) wantProblem(want string) client.ReportedEnvoy {
	f.t.Helper()
	list := f.List(f.now)
	if len(list) != 1 {
		f.t.Fatalf("the list is %+v, want one Envoy", list)
	}
	if got := list[0].Problem; !strings.Contains(got, want) || (got == "") != (want == "") {
		f.t.Fatalf("the problem is %q, want %q", got, want)
	}
	return list[0]
}

func (f *fixture) wantHistory(want string) {
	f.t.Helper()
	var states []string
	for _, change := range f.TakeChanges() {
		states = append(states, change.State)
		if change.Envoy != "edge@10.0.0.7:443" {
			f.t.Errorf("an entry is about %q", change.Envoy)
		}
	}
	if got := strings.Join(states, " "); got != want {
		f.t.Errorf("the history has %q, want %q", got, want)
	}
}

func TestACrashLoopIsAProblemUntilEnvoyHasRunForAWhile(t *testing.T) {
	f := newFixture(t)
	f.send(0, exitOf("1", false))
	f.send(3*time.Second, exitOf("2", false))
	f.wantProblem("")
	f.send(3*time.Second, exitOf("3", false))
	since := f.now
	f.send(3*time.Second, exitOf("4", false))
	if e := f.wantProblem("keeps exiting: 4 times"); !e.ProblemSince.Equal(since) || e.Running {
		t.Errorf("the Envoy is %+v", e)
	}
	f.send(recoveryPeriod-time.Second, reportOf("5"))
	f.wantProblem("keeps exiting")
	f.send(time.Second, reportOf("5"))
	f.wantProblem("")
	f.wantHistory("exited exited exited failing up")
}

func TestAnEnvoyThatStaysDownAfterACrashLoopRemainsAProblemUntilItIsForgotten(t *testing.T) {
	f := newFixture(t)
	for _, process := range []string{"1", "2", "3"} {
		f.send(0, exitOf(process, false))
	}
	f.now = f.now.Add(exitWindow - time.Second)
	f.wantProblem("keeps exiting")
	if list := f.List(f.now.Add(time.Second)); len(list) > 0 {
		t.Errorf("the list is %+v", list)
	}
}

func TestRequestedRestartsLeaveNoTrace(t *testing.T) {
	f := newFixture(t)
	for i := range 20 {
		process := strconv.Itoa(i)
		f.send(time.Second, reportOf(process))
		f.send(5*time.Second, exitOf(process, true))
		f.send(0, reportOf(process)) // The last report has overtaken this one.
	}
	if list := f.List(f.now); len(list) > 0 {
		t.Errorf("the list is %+v", list)
	}
	f.wantHistory("")
}

func TestAFailedReloadNeitherStopsNorReplacesAnEnvoy(t *testing.T) {
	f := newFixture(t)
	f.send(0, reportOf("serving"))
	f.send(overdueAfter, exitOf("stalled", true))
	mistyped := exitOf("mistyped", true)
	mistyped.Listener = "0.0.0.0:4433"
	f.send(0, mistyped)
	if stopped := f.ListStopped(f.now); len(stopped) > 0 {
		t.Errorf("the stopped Envoys are %+v", stopped)
	}
	f.wantHistory("")
}

func TestAStoppedEnvoyIsListedUntilItRestartsOrIsForgotten(t *testing.T) {
	f := newFixture(t)
	wantStopped := func(when string, at time.Time, want int) {
		t.Helper()
		if got := f.ListStopped(at); len(got) != want {
			t.Errorf("%s, the stopped Envoys are %+v, want %d", when, got, want)
		}
	}
	f.send(0, reportOf("first"))
	wantStopped("while it runs", f.now, 0)
	f.send(time.Minute, exitOf("first", true))
	wantStopped("after a requested stop", f.now, 1)
	f.send(time.Minute, reportOf("second"))
	wantStopped("after a restart", f.now, 0)
	wantStopped("once its reports have stopped", f.now.Add(silentAfter), 1)
	wantStopped("much later", f.now.Add(exitWindow), 0)
}

func TestARepeatedExitCountsOnce(t *testing.T) {
	f := newFixture(t)
	for range crashLoopExits {
		f.send(time.Second, exitOf("1", false))
	}
	if e := f.wantProblem(""); e.Exits != 1 {
		t.Errorf("it has %d exits", e.Exits)
	}
}

func TestExitsAreCountedIfTheCommandIsKilledToo(t *testing.T) {
	f := newFixture(t)
	for i := range 9 { // This takes 27 seconds.
		f.send(3*time.Second, reportOf(strconv.Itoa(i)))
	}
	f.wantProblem("without a report")
}

func TestEnvoysThatShareAListenerAreNotACrashLoop(t *testing.T) {
	f := newFixture(t)
	for round := range 10 {
		if round == 5 {
			f.now = f.now.Add(time.Minute) // The network is down.
		}
		for _, process := range []string{"1", "2", "3", "4", "5"} {
			f.send(client.EnvoyReportEvery/5, reportOf(process))
		}
	}
	f.wantHistory("")
}

func TestUsageIsAProblemOnlyIfEnvoyCannotAcceptConnections(t *testing.T) {
	for name, tt := range map[string]struct {
		usage client.EnvoyUsage
		want  string
	}{
		"few files left":   {client.EnvoyUsage{OpenFiles: 1000, FileLimit: 1024}, "1000 of 1024 open"},
		"enough files":     {client.EnvoyUsage{OpenFiles: 900, FileLimit: 1024}, ""},
		"an unknown limit": {client.EnvoyUsage{}, ""},
		"refusing":         {client.EnvoyUsage{LastMinute: client.EnvoyCounts{RefusedConnections: 7}}, "refused 7"},
		"refused long ago": {client.EnvoyUsage{Total: client.EnvoyCounts{RefusedConnections: 7}}, ""},
		"only scanners":    {client.EnvoyUsage{LastMinute: client.EnvoyCounts{Requests: 900, NoRoute: 900}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			r := reportOf("1")
			r.Usage = tt.usage
			f.send(0, r)
			f.wantProblem(tt.want)
			f.now = f.now.Add(silentAfter)
			if e := f.wantProblem(""); e.Running {
				t.Error("it counts as running without reports")
			}
		})
	}
}

func TestOnlyRecentClientsMayReport(t *testing.T) {
	f := newFixture(t)
	f.isClient = false
	if err := f.try(0, reportOf("1")); !errors.Is(err, ErrNotClient) || len(f.List(f.now)) > 0 {
		t.Fatalf("an unknown Envoy got %v", err)
	}
	f.isClient = true
	f.send(0, reportOf("1"))
	f.send(0, reportOf("1"))
	if f.lookups != 2 {
		t.Errorf("the fleet was asked %d times, want 2", f.lookups)
	}
	f.isClient = false
	f.send(RecentClient-time.Second, reportOf("1"))
	if err := f.try(time.Second, reportOf("1")); !errors.Is(err, ErrNotClient) {
		t.Errorf("a former client got %v", err)
	}
}

func TestAnInvalidReportChangesNothing(t *testing.T) {
	long := strings.Repeat("x", maxTextLen+1)
	for want, spoil := range map[string]func(*client.EnvoyReport){
		"want both":    func(r *client.EnvoyReport) { r.Process = "" },
		"want ip:port": func(r *client.EnvoyReport) { r.Listener = "443" },
		"257 bytes":    func(r *client.EnvoyReport) { r.Node = long },
		"want up to":   func(r *client.EnvoyReport) { r.Exit = &client.EnvoyExit{Cause: long} },
	} {
		f := newFixture(t)
		r := reportOf("1")
		spoil(&r)
		if err := f.try(0, r); err == nil || !strings.Contains(err.Error(), want) || len(f.List(f.now)) > 0 {
			t.Errorf("the error is %v, want %q", err, want)
		}
	}
}

func TestOneAddressCannotCrowdOutOthers(t *testing.T) {
	f := newFixture(t)
	r := reportOf("1")
	for i := range maxEnvoysPerAddr {
		r.Node = strconv.Itoa(i)
		f.send(0, r)
	}
	if err := f.try(0, r); !errors.Is(err, ErrTooOften) {
		t.Errorf("a report after the burst got %v", err)
	}
	if err := f.try(time.Second, reportOf("1")); !errors.Is(err, ErrFull) {
		t.Errorf("one Envoy too many got %v", err)
	}
	f.from = f.from.Next()
	f.send(0, reportOf("1"))
}

func TestTheRecordOfOneEnvoyIsLimited(t *testing.T) {
	f := newFixture(t)
	for i := range 2 * maxExits {
		f.send(100*time.Millisecond, exitOf(strconv.Itoa(i), false))
	}
	for _, e := range f.envoys {
		if len(e.processes) != maxProcesses || len(e.exits) != maxExits {
			t.Errorf("it has %d processes and %d exits", len(e.processes), len(e.exits))
		}
	}
	f.wantHistory("exited exited exited failing")
}
