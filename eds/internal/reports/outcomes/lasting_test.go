package outcomes

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
)

// failingPeriods returns the numbers of the intervals that have a problem, as in "3-9 12-12". The first is 1.
func failingPeriods(verdicts string) string {
	var periods []string
	at := 1
	for period := range strings.SplitSeq(verdicts, ".") {
		if period != "" {
			periods = append(periods, fmt.Sprintf("%d-%d", at, at+len(period)-1))
		}
		at += len(period) + 1
	}
	return strings.Join(periods, " ")
}

func TestErrorsThatDoNotStopAreAProblemOnAQuietSite(t *testing.T) {
	type phases = [][]client.OutcomeCounts
	works, thirdFails := got(21, 0, 0), got(14, 7, 0)
	badMinuteInFive := slices.Concat(times(6, got(16, 4, 0)), times(24, works))
	for name, tt := range map[string]struct {
		maxFailed float64
		phases    phases
		want      string
	}{
		"a third fails, then none":        {0.1, phases{times(30, thirdFails), times(30, works)}, "13-32"},
		"six requests a minute all fail":  {0.1, phases{times(60, got(0, 1, 0)), times(30, got(1, 0, 0))}, "50-65"},
		"10% fail":                        {0.1, phases{times(200, got(9, 1, 0))}, "50-200"},
		"9% fail":                         {0.1, phases{times(200, got(10, 1, 0))}, ""},
		"the share falls to 5%":           {0.1, phases{times(30, thirdFails), times(30, got(19, 1, 0))}, "13-60"},
		"the callers leave":               {0.1, phases{times(30, got(3, 2, 0)), times(90, idle)}, "25-89"},
		"a burst follows the recovery":    {0.1, phases{times(30, thirdFails), times(3, works), times(3, thirdFails)}, "13-32"},
		"an outage of 100 s is over":      {0.1, phases{times(6, got(10, 0, 0)), times(10, got(0, 10, 0)), times(9, got(10, 0, 0))}, "9-17"},
		"a monitor has one broken URL":    {0.1, phases{times(200, got(0, 1, 0), idle, idle)}, ""},
		"a scan lasts a minute":           {0.1, phases{times(6, got(30, 15, 0)), times(90, got(1, 0, 0))}, ""},
		"bad minutes are far apart":       {0.1, phases{times(6, badMinuteInFive...)}, ""},
		"the last minute has a low share": {0.1, phases{times(24, got(3, 2, 0)), times(6, idle), times(9, got(19, 1, 0))}, ""},
		"the flag allows a third":         {0.4, phases{times(90, thirdFails)}, ""},
		"the flag turns errors off":       {-1, phases{times(90, thirdFails)}, ""},
	} {
		if periods := failingPeriods(newFixture(tt.maxFailed).play(tt.phases...)); periods != tt.want {
			t.Errorf("%s: failing in the intervals %q, want %q", name, periods, tt.want)
		}
	}
}

func TestATotalOutageThatHasEndedRaisesAndProlongsNothing(t *testing.T) {
	type phases = [][]client.OutcomeCounts
	works, fails := got(10, 0, 0), got(0, 10, 0)
	for name, tt := range map[string]struct {
		phases phases
		want   string
	}{
		"24 requests a minute succeed":  {phases{times(30, got(0, 4, 0)), times(30, got(4, 0, 0))}, "5-31"},
		"5% fail as usual":              {phases{times(30, got(0, 100, 0)), times(200, got(95, 5, 0))}, "3-33"},
		"a monitor has one broken URL":  {phases{times(30, fails), times(60, got(3, 0, 0), got(3, 0, 0), got(3, 1, 0))}, "3-33"},
		"one more request fails":        {phases{times(10, fails), times(2, works), times(1, got(9, 1, 0)), times(9, works)}, "3-11"},
		"a restart follows":             {phases{times(7, fails), times(30, works), times(1, got(4, 6, 0)), times(30, works)}, "3-8"},
		"it goes on with fewer callers": {phases{times(30, fails), times(60, got(0, 1, 0), idle)}, "3-150"},
		"a new fault follows":           {phases{times(30, fails), times(6, works), times(60, got(8, 2, 0))}, "3-31 61-96"},
	} {
		if periods := failingPeriods(newFixture(0.1).play(tt.phases...)); periods != tt.want {
			t.Errorf("%s: failing in the intervals %q, want %q", name, periods, tt.want)
		}
	}
}

func TestTwoShortOutagesEndWithTheirRepair(t *testing.T) {
	works, fails := got(5, 0, 0), got(0, 5, 0)
	f := newFixture(0.1)
	during := f.play(times(30, works), times(7, fails), times(24, works), times(7, fails))
	after := f.play(times(60, works))
	if !strings.HasSuffix(during, "F") || strings.Contains(after[recoveryIntervals:], "F") {
		t.Errorf("the verdicts are %s, and after the repair %s", during, after)
	}
}

func TestRandomErrorsStayOneProblemAcrossRestarts(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, tt := range []struct {
		requests uint32 // In each interval.
		share    float64
	}{{3, 0.4}, {10, 0.2}, {50, 0.1}, {1, 0.8}, {1, 0.95}} {
		f := newFixture(0.1)
		playHalfAnHour := func() string {
			intervals := times(30*windowIntervals, got(tt.requests, 0, 0))
			for i := range intervals {
				for range tt.requests {
					if random.Float64() < tt.share {
						intervals[i].ServerErrors++
					}
				}
			}
			return f.play(intervals)
		}
		playHalfAnHour()
		for range 10 {
			f.restartAfter(time.Second)
			if periods := failingPeriods(playHalfAnHour()); periods != "1-180" {
				t.Errorf("%+v: failing only in the intervals %q", tt, periods)
			}
		}
	}
}

func TestLastingErrorsCanEndAfterARestart(t *testing.T) {
	bad := got(3, 2, 0)
	for name, tt := range map[string]struct {
		downtime  time.Duration
		maxFailed float64
		then      client.OutcomeCounts
		want      string
	}{
		"they continue":            {time.Minute, 0.1, bad, "1-100"},
		"they have ended":          {time.Minute, 0.1, got(5, 0, 0), "1-10"},
		"the callers have left":    {time.Minute, 0.1, idle, "1-60"},
		"the flag now allows them": {time.Minute, 0.5, bad, "1-2"},
		"the server was long gone": {time.Hour, 0.1, bad, "25-100"},
	} {
		f := newFixture(0.1)
		f.play(times(100, bad))
		f.opts.MaxFailed = tt.maxFailed
		f.restartAfter(tt.downtime)
		if periods := failingPeriods(f.play(times(100, tt.then))); periods != tt.want {
			t.Errorf("%s: failing in the intervals %q, want %q", name, periods, tt.want)
		}
	}
}

func TestFiguresCoverMoreMinutesIfTheLastHasFewErrors(t *testing.T) {
	for want, intervals := range map[string][]client.OutcomeCounts{
		"42 of 126 in 1": times(30, got(14, 7, 0)),
		"60 of 150 in 5": times(60, got(3, 2, 0)),
		"60 of 150 in 7": slices.Concat(times(60, got(3, 2, 0)), times(12, idle)),
	} {
		f := newFixture(0.1)
		f.play(intervals)
		s := f.Verdict().Outages[0].Failing
		if figures := fmt.Sprintf("%d of %d in %d", s.Affected, s.Requests, s.Minutes); figures != want {
			t.Errorf("the figures are %s, want %s", figures, want)
		}
	}
}

func TestTwoThousandFailingServicesTakeLittleMemory(t *testing.T) {
	liveMegabytes := func() float64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&stats)
		return float64(stats.HeapAlloc) / 1e6
	}
	names := make([]string, 2000)
	report := make(map[string]client.OutcomeCounts)
	for i := range names {
		names[i] = fmt.Sprint("service", i)
		report[names[i]] = got(3, 2, 0)
	}
	f := newFixture(0.1)
	f.setServices(names...)

	before := liveMegabytes()
	for range historyMinutes * windowIntervals {
		f.Add("edge", report)
		f.CloseInterval(f.now)
	}
	used := liveMegabytes() - before
	t.Logf("the tracker takes %.1f MB", used)
	if failing := len(f.Verdict().Outages); failing != len(report) || used > 8 {
		t.Errorf("%d services are failing, and take %.1f MB", failing, used)
	}
}
