package envoyreport

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// runFor stands in for an Envoy that never becomes ready, and exits with err after d or when ctx is done.
func runFor(ctx context.Context, d time.Duration, err error) func(envoy.RunOptions) error {
	return func(o envoy.RunOptions) error {
		o.Started(os.Getpid())
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return err
	}
}

func TestAServerThatHangsDelaysTheExitByASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var exit *client.EnvoyExit
		o := Options{
			Servers: func() []string { return []string{"hangs", "hangs", "works"} },
			Send: func(ctx context.Context, server string, r client.EnvoyReport) error {
				if server == "works" {
					exit = r.Exit
					return nil
				}
				<-ctx.Done()
				return ctx.Err()
			},
		}
		lifetime := untilNextReport(time.Now()) + time.Second // A regular report is still under way by then.
		failure := errors.New("envoy failed")
		began := time.Now()
		err := Run(t.Context(), o, envoy.RunOptions{}, runFor(t.Context(), lifetime, failure))
		if delay := time.Since(began) - lifetime; !errors.Is(err, failure) || delay != time.Second {
			t.Errorf("Run returned %v, %s after Envoy", err, delay)
		}
		if exit == nil || exit.Requested {
			t.Errorf("the working server got the exit %+v", exit)
		}
	})
}

func TestEachIntervalOfTheServerGetsOneReportDespiteJitter(t *testing.T) {
	for phase := time.Duration(0); phase < client.EnvoyReportEvery; phase += 100 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(phase)
			var intervals []time.Time
			o := Options{
				Servers: func() []string { return []string{"server"} },
				Send: func(_ context.Context, _ string, r client.EnvoyReport) error {
					if r.Exit == nil {
						jitter := time.Duration(len(intervals)%2) * time.Second
						intervals = append(intervals, time.Now().Add(jitter).Truncate(client.EnvoyReportEvery))
					}
					return nil
				},
			}
			err := Run(t.Context(), o, envoy.RunOptions{}, runFor(t.Context(), 61*time.Second, nil))
			if err != nil || len(intervals) != 6 {
				t.Fatalf("Run returned %v after %d reports", err, len(intervals))
			}
			for i := 1; i < len(intervals); i++ {
				if gap := intervals[i].Sub(intervals[i-1]); gap != client.EnvoyReportEvery {
					t.Fatalf("after a start at %s, the intervals of two reports are %s apart", phase, gap)
				}
			}
		})
	}
}

func TestCandidateReportsOnlyItsExitEvenToASlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reports []client.EnvoyReport
		o := Options{
			Process:     "new",
			IsCandidate: func() bool { return true },
			Servers:     func() []string { return []string{"slow"} },
			Send: func(ctx context.Context, _ string, r client.EnvoyReport) error {
				time.Sleep(2 * time.Second)
				if ctx.Err() == nil {
					reports = append(reports, r)
				}
				return ctx.Err()
			},
		}
		err := Run(t.Context(), o, envoy.RunOptions{}, runFor(t.Context(), time.Minute, errors.New("killed")))
		if err == nil || len(reports) != 1 {
			t.Fatalf("Run returned %v after the reports %+v", err, reports)
		}
		if r := reports[0]; r.Process != "new" || r.Exit == nil || !r.Exit.Requested {
			t.Errorf("the report is %+v, want a requested exit of the process", r)
		}
	})
}

func TestPersistentFailuresGetOneWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		warnings := 0
		var exit *client.EnvoyExit
		o := Options{
			Servers: func() []string { return []string{"refuses"} },
			Send: func(_ context.Context, _ string, r client.EnvoyReport) error {
				exit = r.Exit
				return errors.New("refused")
			},
			Warn: func(error) { warnings++ },
		}
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
		defer cancel()
		if err := Run(ctx, o, envoy.RunOptions{}, runFor(ctx, time.Hour, nil)); err != nil || warnings != 1 {
			t.Errorf("Run returned %v after %d warnings", err, warnings)
		}
		if exit == nil || !exit.Requested {
			t.Errorf("the exit is %+v, want a requested one", exit)
		}
	})
}

func TestAServerThatDeniesAccessIsRarelyAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		var warning error
		o := Options{
			Servers: func() []string { return []string{"denies"} },
			Send: func(context.Context, string, client.EnvoyReport) error {
				attempts++
				return &client.Problem{Status: http.StatusForbidden}
			},
			Warn: func(err error) { warning = err },
		}
		if err := Run(t.Context(), o, envoy.RunOptions{}, runFor(t.Context(), 25*time.Minute, nil)); err != nil {
			t.Fatal(err)
		}
		if attempts != 3 || !isDenial(warning) {
			t.Errorf("there were %d attempts in 25 minutes, and the warning is %v", attempts, warning)
		}
	})
}

func TestOnlyCallersAreCounted(t *testing.T) {
	got, err := parseCounts(strings.NewReader(`http.admin.downstream_rq_5xx: 100
http.admin.downstream_rq_total: 100
http.async-client.no_route: 100
http.http.downstream_rq_5xx: 2
http.http.downstream_rq_total: 40
http.http.no_route: 3
http.http.rbac.denied: 4
listener.0.0.0.0_443.downstream_global_cx_overflow: 5
listener.admin.downstream_global_cx_overflow: 100
listener.tcp_6379.downstream_global_cx_overflow: 1
`))
	want := client.EnvoyCounts{Requests: 40, ServerErrors: 2, NoRoute: 7, RefusedConnections: 6}
	if err != nil || got.EnvoyCounts != want {
		t.Errorf("the counts are %+v, %v, want %+v", got, err, want)
	}
}

func TestUsageCoversTheLastMinute(t *testing.T) {
	at := time.Now()
	w := window{{at: at}}
	add := func(requests, files uint64) client.EnvoyUsage {
		at = at.Add(client.EnvoyReportEvery)
		w = w.add(sample{at: at, counts: client.EnvoyCounts{Requests: requests}, openFiles: files, fileLimit: 64})
		return w.usage()
	}
	add(100, 64)
	for range 5 {
		if u := add(110, 20); u.LastMinute.Requests != 110 || u.OpenFiles != 64 {
			t.Fatalf("within the minute, the usage is %+v", u)
		}
	}
	if u := add(110, 20); u.Total.Requests != 110 || u.LastMinute.Requests != 10 || u.OpenFiles != 20 {
		t.Errorf("after the minute, the usage is %+v", u)
	}
	if u := add(3, 20); u.LastMinute.Requests != 3 {
		t.Errorf("after a reset of the counters, the usage is %+v", u)
	}
}
