package outcomes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/util/metric/metrictest"
)

// fixture is a Tracker with a clock and a disk, in a fleet that has the service shop.
type fixture struct {
	*Tracker
	now    time.Time
	snap   *registry.Snapshot
	disk   map[string]Record
	writes int
}

func newFixture(maxFailed float64) *fixture {
	f := &fixture{now: time.Date(2026, 1, 2, 3, 4, 0, 0, time.UTC)}
	f.setServices("shop")
	f.Tracker = New(f.now, nil, Options{
		Snapshot:  func() *registry.Snapshot { return f.snap },
		MaxFailed: maxFailed,
		Save: func(records map[string]Record) {
			f.disk = records
			f.writes++
		},
	})
	f.play(times(windowIntervals, idle))
	return f
}

func (f *fixture) setServices(names ...string) {
	f.snap = &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge()}
	for _, name := range slices.Sorted(slices.Values(names)) {
		f.snap.Services = append(f.snap.Services, &registry.Service{Name: name})
	}
}

func (f *fixture) restartAfter(downtime time.Duration) {
	f.now = f.now.Add(downtime)
	f.Tracker = New(f.now, f.disk, f.opts)
}

// play reports one interval of shop after another. It returns a letter for the verdict after each: F for failing, U for
// unanswered, and a dot for neither.
func (f *fixture) play(phases ...[]client.OutcomeCounts) string {
	var verdicts strings.Builder
	for _, c := range slices.Concat(phases...) {
		f.Add("edge", map[string]client.OutcomeCounts{"shop": c})
		f.now = f.now.Add(client.EnvoyReportEvery)
		f.CloseInterval(f.now)
		switch outages := f.Verdict().Outages; {
		case len(outages) == 0:
			verdicts.WriteByte('.')
		case outages[0].Failing.Since.IsZero():
			verdicts.WriteByte('U')
		default:
			verdicts.WriteByte('F')
		}
	}
	return verdicts.String()
}

var idle client.OutcomeCounts

func got(ok, errors, unanswered uint32) client.OutcomeCounts {
	return client.OutcomeCounts{Requests: ok + errors + unanswered, Responses: ok + errors, ServerErrors: errors}
}

func times(n int, intervals ...client.OutcomeCounts) []client.OutcomeCounts {
	return slices.Repeat(intervals, n)
}

func TestOnlyLastingTroubleForManyCallersIsAProblem(t *testing.T) {
	type phases = [][]client.OutcomeCounts
	works, fails, hangs := got(10, 0, 0), got(0, 10, 0), got(0, 0, 10)
	for name, tt := range map[string]struct {
		maxFailed float64
		phases    phases
		want      string
	}{
		"errors begin and end":             {0.1, phases{times(3, works), times(6, fails), times(2, works)}, ".....FFFFF."},
		"the callers of errors leave":      {0.1, phases{times(3, fails), times(4, idle)}, "..FFFF."},
		"it works only between crashes":    {0.1, phases{times(2, fails, fails, fails, works)}, "..FFFFFF"},
		"a crawler gets 18 errors":         {0.1, phases{times(7, got(0, 3, 0))}, "......."},
		"a crawler gets 24 errors":         {0.1, phases{times(7, got(0, 4, 0))}, "....FFF"},
		"49% of a quiet site fails":        {0.1, phases{times(7, got(25, 24, 0))}, "......."},
		"10% of a busy site fails":         {0.1, phases{times(7, got(45, 5, 0))}, ".....FF"},
		"9% of a busy site fails":          {0.1, phases{times(7, got(91, 9, 0))}, "......."},
		"a burst spans two reports":        {0.1, phases{times(2, got(0, 900, 0)), times(5, works)}, "......."},
		"the flag allows more than half":   {0.8, phases{times(7, got(3, 7, 0))}, "......."},
		"the flag turns errors off":        {-1, phases{times(7, fails)}, "......."},
		"some fail and the others hang":    {0.1, phases{times(2, works), times(5, got(0, 3, 7))}, ".....UU"},
		"a few errors among idle polls":    {0.1, phases{times(7, got(2, 4, 30))}, "......."},
		"a hang begins and ends":           {0.1, phases{times(2, got(900, 0, 0)), times(5, hangs), times(1, works)}, ".....UU."},
		"a hang with a lost report":        {0.1, phases{times(2, works), times(2, hangs, hangs, idle, hangs)}, "......UUUU"},
		"18 requests hang":                 {0.1, phases{times(2, works), times(7, got(0, 0, 3))}, "........."},
		"89% are abandoned":                {0.1, phases{times(2, works), times(7, got(11, 0, 89))}, "........."},
		"polls have always been abandoned": {0.1, phases{times(7, hangs)}, "......."},
		"polls of 30 seconds begin":        {0.1, phases{times(2, works), times(3, hangs), times(3, works)}, "........"},
	} {
		if verdicts := newFixture(tt.maxFailed).play(tt.phases...); verdicts != tt.want {
			t.Errorf("%s: the verdicts are %s, want %s", name, verdicts, tt.want)
		}
	}
}

func TestARestartForgetsNoOutage(t *testing.T) {
	// TestLastingErrorsCanEndAfterARestart covers errors that have gone on for more than two minutes.
	lasted := map[string]int{"F": 12, "U": 100}
	for letter, bad := range map[string]client.OutcomeCounts{"F": got(0, 4, 0), "U": got(0, 0, 4)} {
		for name, tt := range map[string]struct {
			downtime time.Duration
			then     client.OutcomeCounts
			want     string
		}{
			"it continues":             {time.Minute, bad, "XXXXXXXX"},
			"it has ended":             {time.Minute, got(4, 0, 0), "XX......"},
			"its callers have left":    {time.Minute, idle, "XXXXXX.."},
			"the server was long gone": {time.Hour, bad, ".....XXX"},
		} {
			f := newFixture(0.1)
			f.play(times(1, got(20, 0, 0)), times(lasted[letter], bad))
			before := f.disk["shop"]
			f.restartAfter(tt.downtime)
			f.snap = new(registry.Snapshot) // The server has yet to discover the fleet.
			verdicts := f.play(times(1, idle))
			f.setServices("shop")
			verdicts += f.play(times(7, tt.then))
			if want := strings.ReplaceAll(tt.want, "X", letter); verdicts != want {
				t.Errorf("%s: the verdicts are %s, want %s", name, verdicts, want)
			}
			after := f.disk["shop"]
			isSame := after.FailingSince.Equal(before.FailingSince) && after.UnansweredSince.Equal(before.UnansweredSince)
			if isSame == strings.Contains(tt.want, ".") {
				t.Errorf("%s: the record went from %+v to %+v", name, before, after)
			}
		}
	}
}

func TestOnlyAFewRequestsWithErrorsAreTooQuietToJudge(t *testing.T) {
	for _, tt := range []struct {
		ok, errors uint32
		want       bool
	}{{0, 3, true}, {0, 4, false}, {3, 0, false}} {
		f := newFixture(0.1)
		f.play(times(windowIntervals, got(tt.ok, tt.errors, 0)))
		if isTooQuiet := f.Verdict().TooQuiet["shop"]; isTooQuiet != tt.want {
			t.Errorf("%+v: got %t", tt, isTooQuiet)
		}
	}
}

func TestAHangAtOneEnvoyIsAProblemWhileOthersAnswer(t *testing.T) {
	f := newFixture(0.1)
	var verdicts strings.Builder
	playAlongsideOthers := func(intervals int, edge client.OutcomeCounts) {
		for range intervals {
			f.Add("busy", map[string]client.OutcomeCounts{"shop": got(500, 0, 9)})
			for i := range 2 * maxSuspects {
				f.Add(fmt.Sprint("quiet", i), map[string]client.OutcomeCounts{"shop": got(0, 0, 1)})
			}
			verdicts.WriteString(f.play(times(1, edge)))
		}
	}
	playAlongsideOthers(5, got(0, 0, 10))
	if o := f.Verdict().Outages; len(o) != 1 || o[0].Unanswered.Requests != 50 || !slices.Equal(o[0].Unanswered.Envoys, []string{"edge"}) {
		t.Errorf("the outages are %+v", o)
	}
	f.restartAfter(time.Second)
	playAlongsideOthers(7, got(0, 0, 10))
	playAlongsideOthers(3, got(10, 0, 0))
	if want := "...UUUUUUUUU..."; verdicts.String() != want || len(f.services["shop"].suspects) > 0 {
		t.Errorf("the verdicts are %s, want %s, and the suspects %v", &verdicts, want, f.services["shop"].suspects)
	}
	for i := range 100 {
		f.Add(fmt.Sprint(i), map[string]client.OutcomeCounts{"shop": got(0, 0, 10)})
	}
	if n := len(f.services["shop"].suspects); n != maxSuspects {
		t.Errorf("%d Envoys are followed", n)
	}
}

func TestAWorkingServiceIsSavedOnce(t *testing.T) {
	f := newFixture(0.1)
	f.play(times(100, got(10, 1, 0)))
	if f.writes != 1 {
		t.Errorf("there were %d writes", f.writes)
	}
}

func TestFiguresAreSummedOverTheEnvoysForAMinute(t *testing.T) {
	f := newFixture(0.1)
	fast, slow := got(80, 0, 3), got(15, 5, 0)
	fast.Latency = []uint32{2: 80} // From 1 to 5 ms.
	slow.Latency = []uint32{9: 20} // From 500 to 1000 ms.
	f.Add("a", map[string]client.OutcomeCounts{"shop": fast})
	f.Add("b", map[string]client.OutcomeCounts{"shop": slow})
	want := client.Callers{Requests: 103, ServerErrors: 5, Unanswered: 3, MedianMillis: 3.5, P95Millis: 875}
	if point := f.CloseInterval(f.now)["shop"]; point != want {
		t.Errorf("the interval has %+v, want %+v", point, want)
	}
	f.play(times(windowIntervals-1, idle))
	if minute := f.LastMinute("shop"); minute == nil || *minute != want {
		t.Errorf("the minute has %+v, want %+v", minute, want)
	}
	for name, want := range map[string]float64{
		"requests_total": 103, "responses_total": 100, "server_errors_total": 5, "unanswered_requests": 3,
		"latency_median_seconds": 0.0035, "latency_p95_seconds": 0.875,
	} {
		if value := metrictest.Values(t, f.Metrics(), "rollcall_caller_"+name)["shop"]; value != want {
			t.Errorf("%s is %v, want %v", name, value, want)
		}
	}
	f.play(times(1, idle))
	if minute := f.LastMinute("shop"); minute != nil {
		t.Errorf("the next minute has %+v", minute)
	}
}

func TestTheFleetsLatencyWeighsServicesByTheirRequests(t *testing.T) {
	f := newFixture(0.1)
	f.setServices("shop", "reports")
	if minute := f.LastMinuteOfAll(); minute != nil {
		t.Errorf("an idle fleet has %+v", minute)
	}
	fast, slow := got(80, 0, 3), got(15, 5, 0)
	fast.Latency = []uint32{2: 80} // From 1 to 5 ms.
	slow.Latency = []uint32{9: 20} // From 500 to 1000 ms.
	f.Add("edge", map[string]client.OutcomeCounts{"shop": fast, "reports": slow})
	f.CloseInterval(f.now)
	want := client.Callers{Requests: 103, ServerErrors: 5, Unanswered: 3, MedianMillis: 3.5, P95Millis: 875}
	if minute := f.LastMinuteOfAll(); minute == nil || *minute != want {
		t.Errorf("the minute has %+v, want %+v", minute, want)
	}
}

func TestMemoryDependsOnlyOnTheFleetsServices(t *testing.T) {
	f := newFixture(0.1)
	fails := got(0, 1, 0)
	fails.Latency = make([]uint32, 100)
	for range failingIntervals {
		f.Add("a-working-envoy", map[string]client.OutcomeCounts{"shop": got(1, 0, 0)})
		for i := range 500 {
			name := fmt.Sprintf("e%03d", 499-i)
			f.Add(name, map[string]client.OutcomeCounts{"shop": fails, name: fails})
		}
		if len(f.services) != 1 {
			t.Fatalf("%d services are tracked", len(f.services))
		}
		f.CloseInterval(f.now)
	}
	if named := f.Verdict().Outages[0].Failing.Envoys; !slices.Equal(named, []string{"e000", "e001", "e002", "e003"}) {
		t.Errorf("the outage names %v", named)
	}
	f.setServices()
	f.CloseInterval(f.now)
	if len(f.services)+len(f.disk) > 0 {
		t.Errorf("a removed service is still in %v or %v", f.services, f.disk)
	}
}

func TestServicesThatShareEnvoysStatisticsGetNoFigures(t *testing.T) {
	f := newFixture(0.1)
	distinct, mixed := []string{"shop", "shop.eu", "blog.external", "c_d"}, []string{"a_b", "shop.external", "shop.zone.a.b"}
	f.setServices(slices.Concat(distinct, mixed, []string{"a:b"})...)
	for _, name := range slices.Concat(distinct, mixed) {
		f.Add("edge", map[string]client.OutcomeCounts{name: got(1, 0, 0)})
		f.CloseInterval(f.now)
		if hasFigures := f.LastMinute(name) != nil; hasFigures != slices.Contains(distinct, name) {
			t.Errorf("%s has figures: %t", name, hasFigures)
		}
	}
}

func TestAnExpiredHoldIsAProblemWithItsFirstErrors(t *testing.T) {
	works, fails, released := got(30, 0, 0), got(0, 30, 0), got(0, 105, 0)
	empty, serving := registry.Service{Name: "shop"}, registrytest.Service("shop", "10.0.0.1:80")
	for name, tt := range map[string]struct {
		service   registry.Service
		afterHold []client.OutcomeCounts
		want      string
	}{
		"it expires":                      {empty, times(1, released, fails, fails), "...FFF"},
		"its errors are reported late":    {empty, times(1, idle, released, fails), "....FF"},
		"it expires with few callers":     {empty, times(1, got(0, 9, 0), idle, idle), "......"},
		"the service returns":             {serving, times(1, got(105, 0, 0), works, works), "......"},
		"it returns with a burst of 5xxs": {serving, times(1, released, works, works), "......"},
	} {
		f := newFixture(0.1)
		f.play(times(windowIntervals, works))
		f.snap.Services[0].RequestHold.Length = 30 * time.Second
		verdicts := f.play(times(1, got(15, 0, 0), idle, idle))
		f.snap.Services[0] = new(tt.service)
		verdicts += f.play(tt.afterHold)
		if verdicts != tt.want {
			t.Errorf("%s: the verdicts are %s, want %s", name, verdicts, tt.want)
		}
	}
}

func TestConnectionsToATCPServiceAreNotUnansweredRequests(t *testing.T) {
	f := newFixture(0.1)
	f.snap.Services[0].Protocol = fleet.ProtocolTCP
	f.Add("calls", map[string]client.OutcomeCounts{"shop": {Requests: 100}})
	if figures := f.CloseInterval(f.now); len(figures) > 0 || f.LastMinute("shop") != nil {
		t.Errorf("the connections were counted as %v", figures)
	}
}
