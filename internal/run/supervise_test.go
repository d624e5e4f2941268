package run

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

const (
	ever      = 1000 * time.Hour
	drainTime = 5 * time.Second
)

// runScenario plays s, and returns the journal and the result of the supervisor.
func runScenario(t *testing.T, s scenario) (journal []string, code int, err error) {
	synctest.Test(t, func(t *testing.T) {
		w := &simulation{scenario: s, began: time.Now(), failure: make(chan error, 1)}
		signals := make(chan os.Signal, 8)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for at, sig := range s.signals {
			defer time.AfterFunc(at, func() { signals <- sig }).Stop()
		}
		if s.cancel > 0 {
			defer time.AfterFunc(s.cancel, cancel).Stop()
		}
		if s.failed > 0 {
			defer time.AfterFunc(s.failed, func() { w.failure <- errors.New("gossip is wedged") }).Stop()
		}
		o := &Options{
			Health: Health{Check: withoutBody(w.check)}, HealthInterval: DefaultHealthInterval,
			HealthTimeout: DefaultHealthTimeout, StartTimeout: DefaultStartTimeout, Logger: slog.New(slog.DiscardHandler),
			Manager: Manager{Manager: systemd.Open(), IsInUnit: s.inUnit, Timeout: DefaultReadyTimeout},
			Program: []string{"program"}, Signals: signals, RestartOnFailure: s.restart,
			StopTimeout: DefaultStopTimeout,
		}
		defer o.Manager.Close()
		register := func(_ context.Context, health fleet.Health) (registration, error) {
			w.note("register%s", map[fleet.Health]string{fleet.Unhealthy: " unhealthy"}[health])
			return fakeRegistration{simulation: w}, s.register
		}
		v := &supervisor{opts: o, start: w.start, checkAddressFree: w.free, endpoint: &o.Endpoint, register: register}
		code, err = v.run(ctx)
		journal = w.journal
	})
	return journal, code, err
}

// logsOf returns what run and register log in a minute of a program's run.
func logsOf(t *testing.T, life programBehavior) map[string]string {
	t.Helper()
	logs, socket := make(map[string]string), os.Getenv("NOTIFY_SOCKET")
	for _, name := range []string{"run", "register"} {
		synctest.Test(t, func(t *testing.T) {
			t.Setenv("NOTIFY_SOCKET", socket) // which the first of them takes
			var log bytes.Buffer
			w := &simulation{lives: []programBehavior{life}, began: time.Now(), failure: make(chan error, 1)}
			o := &Options{Program: []string{"program"}, StopTimeout: DefaultStopTimeout,
				Health: Health{Check: withoutBody(w.check)}, HealthInterval: DefaultHealthInterval, HealthTimeout: DefaultHealthTimeout,
				StartTimeout: DefaultStartTimeout, Logger: slog.New(slog.NewTextHandler(&log, nil)),
				Manager: Manager{Manager: systemd.Open(), Timeout: DefaultReadyTimeout}}
			defer o.Manager.Close()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			register := func(context.Context, fleet.Health) (registration, error) { return fakeRegistration{simulation: w}, nil }
			var err error
			if name == "run" {
				_, err = (&supervisor{opts: o, start: w.start, checkAddressFree: w.free, endpoint: &o.Endpoint, register: register}).run(ctx)
			} else {
				_, _ = w.start()
				err = o.Endpoint.monitor(ctx, &membership{endpoint: &o.Endpoint, register: register}, &parentRun{})
			}
			if err != nil {
				t.Errorf("%s ends with %v", name, err)
			}
			logs[name] = log.String()
		})
	}
	return logs
}

func TestTheEndOfADrainIsLogged(t *testing.T) {
	for name, log := range logsOf(t, programBehavior{}) {
		if _, after, _ := strings.Cut(log, "msg=draining"); !strings.Contains(after, "msg=drained") {
			t.Errorf("%s logs\n%s", name, log)
		}
	}
}

func TestTheReasonWhyAProgramIsNotRegisteredYetIsLoggedNowAndThen(t *testing.T) {
	for name, log := range logsOf(t, programBehavior{sick: []span{{0, 25 * time.Second}}}) {
		var levels []string
		for line := range strings.Lines(log) {
			if _, after, ok := strings.Cut(line, "level="); ok && strings.Contains(line, `msg="waiting for the health check to pass"`) && strings.Contains(line, `err="it is sick"`) {
				levels = append(levels, strings.Fields(after)[0])
			}
		}
		if !slices.Equal(levels, []string{"INFO", "WARN", "WARN"}) {
			t.Errorf("%s gives the reason at %v, want it at once and every 10 s in\n%s", name, levels, log)
		}
	}
}

func TestSupervising(t *testing.T) {
	t.Parallel()
	const term, interrupt = syscall.SIGTERM, syscall.SIGINT
	at := func(d time.Duration, s syscall.Signal) map[time.Duration]syscall.Signal {
		return map[time.Duration]syscall.Signal{d: s}
	}
	const ms = time.Millisecond
	slowStart := []span{{0, 250 * ms}}
	const background = `the program went to the background, where rollcall run cannot supervise it: run it in the foreground, as with nginx -g "daemon off;"`
	for name, tc := range map[string]struct {
		scenario
		journal string
		code    int
		err     string
	}{
		"it registers when the health check first passes": {
			scenario: scenario{lives: []programBehavior{{sick: slowStart, lasts: 2050 * ms, code: 3}}},
			journal:  "0s start, 298ms register, 2.05s program ends, 2.05s publish unhealthy, 2.051s sweep, 2.051s leave",
			code:     3,
		},
		"a program that ends before it was healthy was never registered": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{0, ever}}, lasts: 2050 * ms, code: 3}}},
			journal:  "0s start, 2.05s program ends, 2.051s sweep", code: 3,
		},
		"a program that goes to the background": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{0, ever}}, lasts: 50 * ms, child: 7}}, restart: true},
			journal:  "0s start, 50ms program ends, 51ms sweep", code: 1, err: background,
		},
		"a program that answers just before it goes to the background": {
			scenario: scenario{lives: []programBehavior{{lasts: 50 * ms, child: 7}}},
			journal:  "0s start, 0s register, 50ms program ends, 50ms publish unhealthy, 51ms sweep, 51ms leave", code: 1, err: background,
		},
		"a program that goes to the background after a while": {
			scenario: scenario{lives: []programBehavior{{lasts: 2050 * ms, child: 7, stays: true}}, taken: []span{{2 * time.Second, ever}}},
			journal:  "0s start, 0s register, 2.05s program ends, 2.05s publish unhealthy, 2.05s taken, 2.051s sweep, 2.051s leave", code: 1, err: background + "; process 7 still runs: stop it first",
		},
		"a program that ends after its work, and leaves a process": {
			scenario: scenario{lives: []programBehavior{{lasts: 2050 * ms, child: 7}}},
			journal:  "0s start, 0s register, 2.05s program ends, 2.05s publish unhealthy, 2.051s sweep, 2.051s leave",
		},
		"a program that ends with 0 before its first health check": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{0, ever}}, lasts: 50 * ms}}}, journal: "0s start, 50ms program ends, 51ms sweep",
		},
		"one failure is none, two are, and one success mends it": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{900 * ms, 1100 * ms}, {2900 * ms, 5500 * ms}}, lasts: 6500 * ms}}},
			journal:  "0s start, 0s register, 4s publish unhealthy, 6s publish healthy, 6.5s program ends, 6.5s publish unhealthy, 6.501s sweep, 6.501s leave",
		},
		"SIGTERM drains first": {
			scenario: scenario{lives: []programBehavior{{takes: 100 * ms}}, signals: at(1500*ms, term)},
			journal:  "0s start, 0s register, 1.5s drain, 6.5s drained, 6.5s terminated, 6.6s program ends, 6.6s publish unhealthy, 6.601s sweep, 6.601s leave",
		},
		"SIGINT does as SIGTERM": {
			scenario: scenario{lives: []programBehavior{{}}, signals: at(1500*ms, interrupt)},
			journal:  "0s start, 0s register, 1.5s drain, 6.5s drained, 6.5s terminated, 6.5s program ends, 6.5s publish unhealthy, 6.501s sweep, 6.501s leave",
		},
		"the end of the context does as SIGTERM": {
			scenario: scenario{lives: []programBehavior{{}}, cancel: 1500 * ms},
			journal:  "0s start, 0s register, 1.5s drain, 6.5s drained, 6.5s terminated, 6.5s program ends, 6.5s publish unhealthy, 6.501s sweep, 6.501s leave",
		},
		"a context that ends by the signal cuts nothing short": {
			scenario: scenario{lives: []programBehavior{{}}, cancel: 1500 * ms, signals: at(1600*ms, term)},
			journal:  "0s start, 0s register, 1.5s drain, 6.5s drained, 6.5s terminated, 6.5s program ends, 6.5s publish unhealthy, 6.501s sweep, 6.501s leave",
		},
		"a second SIGTERM cuts the drain short": {
			scenario: scenario{lives: []programBehavior{{}}, signals: map[time.Duration]syscall.Signal{1500 * ms: term, 2500 * ms: term}},
			journal:  "0s start, 0s register, 1.5s drain, 2.5s terminated, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 2.501s leave",
		},
		"a third one kills": {
			scenario: scenario{lives: []programBehavior{{takes: ever}}, signals: map[time.Duration]syscall.Signal{1500 * ms: term, 2500 * ms: interrupt, 3500 * ms: term}},
			journal:  "0s start, 0s register, 1.5s drain, 2.5s terminated, 3.5s kill, 3.5s program ends, 3.5s publish unhealthy, 3.501s sweep, 3.501s leave",
			code:     137,
		},
		"what does not stop is killed": {
			scenario: scenario{lives: []programBehavior{{takes: ever}}, signals: at(1500*ms, term)},
			journal:  "0s start, 0s register, 1.5s drain, 6.5s drained, 6.5s terminated, 16.5s kill, 16.5s program ends, 16.5s publish unhealthy, 16.501s sweep, 16.501s leave",
			code:     137,
		},
		"a program that is not registered does not drain": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{0, ever}}}}, signals: at(1550*ms, term)},
			journal:  "0s start, 1.55s terminated, 1.55s program ends, 1.551s sweep",
		},
		"a program that ends while it drains is gone at once": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}}, restart: true, signals: at(1500*ms, term)},
			journal:  "0s start, 0s register, 1.5s drain, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 2.501s leave",
			code:     4,
		},
		"other signals go to the program": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms}}, signals: map[time.Duration]syscall.Signal{1500 * ms: syscall.SIGHUP, 1600 * ms: syscall.SIGUSR2}},
			journal:  "0s start, 0s register, 1.5s hangup, 1.6s user defined signal 2, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 2.501s leave",
		},
		"the health check must pass in time": {
			scenario: scenario{lives: []programBehavior{{sick: []span{{0, ever}}}}, restart: true},
			journal:  "0s start, 30s terminated, 30s program ends, 30.001s sweep, 30.001s register unhealthy, 30.001s leave",
			code:     1, err: "the health check has not passed within 30s of the program's start: it is sick; " +
				"if the application needs longer to start, raise --start-timeout",
		},
		"what cannot be registered is stopped": {
			scenario: scenario{lives: []programBehavior{{sick: slowStart}}, restart: true, register: errors.New("no room")},
			journal:  "0s start, 298ms register, 298ms terminated, 298ms program ends, 299ms sweep",
			code:     1, err: "no room",
		},
		"a registration that fails ends the program": {
			scenario: scenario{lives: []programBehavior{{}}, restart: true, failed: 1500 * ms},
			journal:  "0s start, 0s register, 1.5s terminated, 1.5s program ends, 1.5s publish unhealthy, 1.501s sweep, 1.501s leave",
			code:     1, err: "gossip is wedged",
		},
		"a program that fails is started again and published when it is healthy": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}, {sick: slowStart, lasts: 1500 * ms}}, restart: true},
			journal:  "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 3.501s start, 3.799s publish healthy, 5.001s program ends, 5.001s publish unhealthy, 5.002s sweep, 5.002s leave",
		},
		"a program that never gets healthy again is started again": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}, {sick: []span{{0, ever}}}, {lasts: 1500 * ms}}, restart: true},
			journal: "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 3.501s start, 33.501s terminated, 33.501s program ends, 33.501s publish unhealthy, 33.502s sweep, " +
				"35.502s start, 35.502s publish healthy, 37.002s program ends, 37.002s publish unhealthy, 37.003s sweep, 37.003s leave",
		},
		"a program is not started while another process answers": {
			scenario: scenario{lives: []programBehavior{{}}, taken: []span{{0, 1}}}, journal: "0s taken", code: 1, err: "another process answers",
		},
		"a program is not started again while another process answers": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}, {lasts: 1500 * ms}}, restart: true, taken: []span{{ms, 5 * time.Second}}},
			journal:  "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 3.501s taken, 4.501s taken, 5.501s start, 5.501s publish healthy, 7.001s program ends, 7.001s publish unhealthy, 7.002s sweep, 7.002s leave",
		},
		"SIGTERM ends the wait for the address": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}}, restart: true, taken: []span{{ms, ever}}, signals: at(4600*ms, term)},
			journal:  "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 3.501s taken, 4.501s taken, 4.6s leave",
			code:     4,
		},
		"SIGTERM ends the back-off": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}}, restart: true, signals: map[time.Duration]syscall.Signal{2700 * ms: syscall.SIGHUP, 2900 * ms: term}},
			journal:  "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 2.9s leave",
			code:     4,
		},
		"a registration that fails ends the back-off": {
			scenario: scenario{lives: []programBehavior{{lasts: 2500 * ms, code: 4}}, restart: true, failed: 2700 * ms},
			journal:  "0s start, 0s register, 2.5s program ends, 2.5s publish unhealthy, 2.501s sweep, 2.7s leave",
			code:     1, err: "gossip is wedged",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			journal, code, err := runScenario(t, tc.scenario)
			if got := strings.Join(journal, ", "); got != tc.journal {
				t.Errorf("it did\n%s\nwant\n%s", got, tc.journal)
			}
			if code != tc.code || fmt.Sprint(err) != cmp.Or(tc.err, "<nil>") {
				t.Errorf("run = %d, %v, want %d, %s", code, err, tc.code, tc.err)
			}
		})
	}
}

func TestTheBackOffGrowsUntilTheProgramRunsWell(t *testing.T) {
	t.Parallel()
	var b restartBackoff
	for i, step := range []struct{ healthyFor, want time.Duration }{
		{0, 1}, {0, 2}, {59, 4}, {0, 8}, {0, 16}, {0, 30}, {0, 30}, {60, 1}, {0, 2}, {3600, 1}, {3600, 1},
	} {
		if got := b.nextDelay(step.healthyFor * time.Second); got != step.want*time.Second {
			t.Errorf("pause %d is %s, want %d s", i+1, got, step.want)
		}
	}
}

func TestEDSServersAreToldWhatTheOperatorSaysOfChecks(t *testing.T) {
	type checks struct{ interval, timeout time.Duration }
	for _, tt := range []struct {
		kind       fleet.ProbeKind
		said, told checks
	}{
		{fleet.ProbeHTTP, checks{}, checks{}},
		{fleet.ProbeHTTP, checks{DefaultHealthInterval, DefaultHealthTimeout}, checks{DefaultHealthInterval, DefaultHealthTimeout}},
		{fleet.ProbeTCP, checks{time.Millisecond, 2 * fleet.MaxCheck}, checks{fleet.MinInterval, fleet.MaxCheck}},
		{fleet.ProbeNone, checks{time.Second, time.Second}, checks{}},
	} {
		e := Endpoint{Health: Health{Probe: fleet.Probe{Kind: tt.kind}}, HealthInterval: tt.said.interval, HealthTimeout: tt.said.timeout}
		e.setProbeChecks()
		if got := (checks{e.Health.Probe.Interval, e.Health.Probe.Timeout}); got != tt.told {
			t.Errorf("%s: %+v is told as %+v, want %+v", tt.kind, tt.said, got, tt.told)
		}
	}
}
