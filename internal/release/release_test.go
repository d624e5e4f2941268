package release_test

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/release"
)

// traffic adds one second of requests to an endpoint's counts.
type traffic func(r *release.Requests, second int)

// repeats has one request a second. In the pattern, a dot succeeds, x fails, ? is abandoned, and o stays open.
func repeats(pattern string) traffic {
	return func(r *release.Requests, second int) {
		r.Sent++
		switch pattern[second%len(pattern)] {
		case 'x':
			r.Done++
			r.Failed++
		case '.':
			r.Done++
		case 'o':
			r.Active++
		}
	}
}

func idle(*release.Requests, int) {}

func until(end int, before, after traffic) traffic {
	return func(r *release.Requests, second int) {
		if second <= end {
			before(r, second)
		} else {
			after(r, second)
		}
	}
}

// withOpen adds n requests that are in flight all the time.
func withOpen(n uint64, rest traffic) traffic {
	return func(r *release.Requests, second int) {
		rest(r, second)
		r.Active = n
	}
}

func burstOfStreams(r *release.Requests, _ int) { r.Sent, r.Active = 50, 50 }

func TestReleaseIsRejectedIfCallersGiveUpOnlyAtTheNewCopy(t *testing.T) {
	for name, tt := range map[string]struct {
		own, others traffic
		want        release.Verdict
	}{
		"its front page hangs":      {repeats("?.?.."), repeats("."), release.Hangs},
		"that page hangs in both":   {repeats("?.?.."), repeats("..?.?"), release.Passes},
		"it hangs while it warms":   {until(10, repeats("?."), repeats(".")), repeats("."), release.Passes},
		"it has begun to use polls": {repeats("o..."), repeats("."), release.Passes},
	} {
		var watch release.Watch
		var counts release.Reading
		verdict, start := release.Undecided, time.Unix(1e9, 0)
		watch.Add(counts, start)
		for second := 1; verdict == release.Undecided; second++ {
			tt.own(&counts.Own, second)
			tt.others(&counts.Others, second)
			watched := time.Duration(second) * time.Second
			watch.Add(counts, start.Add(watched))
			verdict = watch.Judge(release.UpdateTerms(watched, release.FirstSettle), start.Add(watched))
		}
		if verdict != tt.want {
			t.Errorf("%s: the verdict is %v, want %v", name, verdict, tt.want)
		}
	}
}

func TestVerdictAndItsTime(t *testing.T) {
	good, dead := repeats("."), repeats("x")
	for name, tt := range map[string]struct {
		own, others traffic
		settle      int
		want        release.Verdict
		wantSecond  int
	}{
		"a good release":                     {good, good, 20, release.Passes, 30},
		"a short settling time":              {good, good, 5, release.Passes, 5},
		"no traffic":                         {idle, idle, 20, release.Passes, 20},
		"only the others get requests":       {idle, good, 20, release.Passes, 60},
		"a warm-up":                          {until(10, dead, good), good, 20, release.Passes, 42},
		"a broken URL, and a short time":     {repeats("x."), repeats("x."), 5, release.Passes, 5},
		"dead, and a short time":             {dead, good, 5, release.Fails, 14},
		"one success":                        {until(1, good, dead), good, 20, release.Fails, 17},
		"dead, with nothing to compare":      {dead, idle, 20, release.Fails, 19},
		"a broken URL and nothing else":      {repeats("x.."), idle, 20, release.Passes, 42},
		"a failure after an hour":            {until(3600, good, dead), good, 7200, release.Fails, 3606},
		"callers give up":                    {repeats("?"), good, 20, release.Hangs, 13},
		"callers wait":                       {repeats("o"), good, 5, release.Hangs, 13},
		"callers give up, beside WebSockets": {repeats("?"), withOpen(500, good), 20, release.Hangs, 13},
		"a slow start":                       {until(10, repeats("o"), good), good, 20, release.Passes, 40},
		"a burst of streams":                 {burstOfStreams, good, 20, release.Passes, 60},
		"long streams in both":               {repeats("o"), withOpen(500, good), 20, release.Passes, 60},
		"TCP connections":                    {repeats("?"), repeats("?"), 20, release.Passes, 20},
	} {
		var watch release.Watch
		var counts release.Reading
		start := time.Unix(1e9, 0)
		watch.Add(counts, start)
		got, second := release.Undecided, 0
		for got == release.Undecided {
			second++
			tt.own(&counts.Own, second)
			tt.others(&counts.Others, second)
			watched := time.Duration(second) * time.Second
			watch.Add(counts, start.Add(watched))
			got = watch.Judge(release.UpdateTerms(watched, time.Duration(tt.settle)*time.Second), start.Add(watched))
		}
		if got != tt.want || second != tt.wantSecond {
			t.Errorf("%s: the verdict is %d after %d s, want %d after %d s", name, got, second, tt.want, tt.wantSecond)
		}
	}
}

func TestWatchCountsOnlyTheRequestsSinceItBegan(t *testing.T) {
	failedOf := func(failed, done uint64) release.Requests { return release.Requests{Done: done, Failed: failed} }
	var watch release.Watch
	for _, reading := range []release.Reading{
		{Source: "a", Own: failedOf(0, 50), Others: failedOf(900, 1000)},
		{Source: "a", Own: failedOf(1, 51), Others: failedOf(900, 1002)},
		{Source: "a", Own: failedOf(2, 52), Others: failedOf(0, 500)}, // Another endpoint was removed.
		{Source: "a", Own: failedOf(2, 52), Others: failedOf(1, 503)},
		{Source: "b", Own: failedOf(70, 700), Others: failedOf(800, 8000)}, // The agent has moved to another server.
		{Source: "b", Own: failedOf(71, 701), Others: failedOf(800, 8004)},
	} {
		watch.Add(reading, time.Unix(1e9, 0))
	}
	if got, want := watch.Summary("new"), "new: 3 of 3 requests failed (other endpoints: 1 of 9)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
