package run

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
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
		{closedPortError{syscall.ECONNREFUSED, "--port"}, true, "--start-timeout"},
		{errCheckTimeout, false, "--start-timeout, --health-timeout"},
		{errLoopbackOnly, false, ""},
	} {
		err := withStartAdvice(tt.result, tt.hasEverPassed)
		if got := strings.Join(flags.FindAllString(err.Error(), -1), ", "); got != tt.want || !errors.Is(err, tt.result) {
			t.Errorf("%#v gives %q, want the flags %q", tt.result, err, tt.want)
		}
	}
}

func TestPortIsDoubtedOnlyWhileItHasRefusedEveryCheck(t *testing.T) {
	refusedAt := func(port int) error {
		return &net.OpError{Op: "dial", Addr: &net.TCPAddr{Port: port}, Err: syscall.ECONNREFUSED}
	}
	for name, c := range map[string]struct {
		results []error
		want    bool
	}{
		"always refused":        {[]error{refusedAt(9000), refusedAt(9000)}, true},
		"it has answered once":  {[]error{refusedAt(9000), statusError{code: 500}, refusedAt(9000)}, false},
		"a URL on another port": {[]error{refusedAt(9001)}, false},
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
				e.runChecks(ctx, results, func() int { return 0 })
			}()
			var last error
			for result := range results {
				last = result
			}
			for _, text := range []string{log.String(), withStartAdvice(last, false).Error()} {
				if strings.Contains(text, "--port") != c.want {
					t.Errorf("%s: got %q, want --port mentioned: %t", name, text, c.want)
				}
			}
		})
	}
}
