package run

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func TestAdviceAfterAFailedStartFitsTheLastResult(t *testing.T) {
	flags := regexp.MustCompile(`--[a-z-]+( http)?`)
	for _, tt := range []struct {
		result        error
		hasEverPassed bool
		want          string
	}{
		{statusError{code: 302}, false, "--health, --health http"},
		{statusError{code: 404}, false, "--health, --health http"},
		{statusError{code: 404}, true, "--start-timeout"},
		{statusError{code: 500}, false, "--start-timeout"},
		{syscall.ECONNREFUSED, false, "--start-timeout"},
		{closedPortError{syscall.ECONNREFUSED, "--port"}, false, "--port, --start-timeout"},
		{errCheckTimeout, false, "--start-timeout, --health-timeout"},
		{errLoopbackOnly, false, ""},
	} {
		err := withStartAdvice(tt.result, tt.hasEverPassed)
		if got := strings.Join(flags.FindAllString(err.Error(), -1), ", "); got != tt.want || !errors.Is(err, tt.result) {
			t.Errorf("%#v gives %q, want the flags %q", tt.result, err, tt.want)
		}
	}
}

func TestSupportForSocketActivationIsDoubtedOnlyIfTheCheckGetsNoResponse(t *testing.T) {
	t.Setenv("LISTEN_PID", strconv.Itoa(os.Getpid()))
	t.Setenv("LISTEN_FDS", "1")
	for result, want := range map[error]bool{errCheckTimeout: true, statusError{code: 500}: false} {
		if err := withStartAdvice(result, false); strings.Contains(err.Error(), "supports socket activation") != want {
			t.Errorf("got %q, want socket activation doubted: %t", err, want)
		}
	}
}

func refusedAt(port int) error {
	return &net.OpError{Op: "dial", Addr: &net.TCPAddr{Port: port}, Err: syscall.ECONNREFUSED}
}

func TestPortIsDoubtedOnlyWhileItHasRefusedEveryCheck(t *testing.T) {
	for name, c := range map[string]struct {
		flag    string
		results []error
		want    bool
	}{
		"always refused":        {"--port", []error{refusedAt(9000), refusedAt(9000)}, true},
		"it has answered once":  {"--port", []error{refusedAt(9000), statusError{code: 500}, refusedAt(9000)}, false},
		"no flag sets the port": {"", []error{refusedAt(9000)}, false},
		"a URL on another port": {"--port", []error{refusedAt(9001)}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log strings.Builder
			checks := 0
			e := Endpoint{
				Address: netip.MustParseAddrPort("127.0.0.1:9000"), HealthInterval: time.Second, HealthTimeout: time.Second,
				Logger: slog.New(slog.NewTextHandler(&log, nil)),
				Health: Health{Check: withoutBody(func(context.Context) error {
					checks++
					return c.results[min(checks, len(c.results))-1]
				})},
			}
			ctx, cancel := context.WithTimeout(t.Context(), 2*reminderInterval)
			defer cancel()
			results := make(chan error)
			go func() {
				defer close(results)
				e.runChecks(ctx, results, func() int { return 0 }, c.flag)
			}()
			var last error
			for result := range results {
				last = result
			}
			for _, text := range []string{log.String(), withStartAdvice(last, false).Error()} {
				if strings.Contains(text, "listens on the port in "+c.flag) != c.want {
					t.Errorf("%s: got %q, want the port doubted: %t", name, text, c.want)
				}
			}
		})
	}
}

func TestPortThatHasWorkedIsNotDoubtedDuringASlowRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lives := []programBehavior{{lasts: time.Second, code: 1}, {sick: []span{{0, 2 * reminderInterval}}}}
		w := &simulation{lives: lives, began: time.Now()}
		check := func(ctx context.Context) error {
			if w.check(ctx) != nil {
				return refusedAt(9000)
			}
			return nil
		}
		var log strings.Builder
		o := &Options{Program: []string{"program"}, RestartOnFailure: true, StopTimeout: DefaultStopTimeout,
			Address: netip.MustParseAddrPort("127.0.0.1:9000"), Logger: slog.New(slog.NewTextHandler(&log, nil)),
			Health: Health{Check: withoutBody(check)}, HealthInterval: DefaultHealthInterval, HealthTimeout: DefaultHealthTimeout,
			StartTimeout: DefaultStartTimeout, Manager: Manager{Manager: systemd.Open(), Timeout: DefaultReadyTimeout}}
		defer o.Manager.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		register := func(context.Context, fleet.Health) (registration, error) { return fakeRegistration{simulation: w}, nil }
		s := &supervisor{opts: o, start: w.start, checkAddressFree: w.free, endpoint: &o.Endpoint, register: register}
		if _, err := s.run(ctx); err != nil {
			t.Fatal(err)
		}
		if got := log.String(); !strings.Contains(got, `WARN msg="waiting for the health check`) || strings.Contains(got, "--port") {
			t.Errorf("want a reminder that does not mention --port, got\n%s", got)
		}
	})
}
