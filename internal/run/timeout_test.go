package run

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/upstream"
)

// slowEndpoint returns an endpoint with the given kind of check, whose application takes 3 s to respond.
func slowEndpoint(t *testing.T, check string) Endpoint {
	t.Helper()
	addr := netip.MustParseAddrPort("127.0.0.1:8080")
	h, err := ParseHealth("", check, addr)
	if err != nil {
		t.Fatal(err)
	}
	h.Check = withoutBody(func(ctx context.Context) error {
		select {
		case <-time.After(3 * time.Second):
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	return Endpoint{Address: addr, Service: upstream.Service{Name: "shop"}, Health: h}
}

func TestCheckHTTPHasALongerTimeoutUnlessOneIsGiven(t *testing.T) {
	for _, tt := range []struct {
		check       string
		given, want time.Duration
	}{
		{"http", 0, 5 * time.Second},
		{"http", DefaultHealthTimeout, DefaultHealthTimeout},
		{"/", 0, DefaultHealthTimeout},
		{"http://127.0.0.1:8080/", 0, DefaultHealthTimeout},
		{"tcp", 0, DefaultHealthTimeout},
	} {
		e := slowEndpoint(t, tt.check)
		e.HealthTimeout = tt.given
		if err := e.prepare(); err != nil || e.HealthTimeout != tt.want {
			t.Errorf("%s with the timeout %s: got %s, %v, want %s", tt.check, tt.given, e.HealthTimeout, err, tt.want)
		}
	}
}

func TestWatchWaitsForASlowHomePageOnlyWithTheCheckHTTP(t *testing.T) {
	for check, want := range map[string]bool{"http": true, "/": false} {
		e := slowEndpoint(t, check)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			defer cancel()
			every := func() time.Duration { return time.Second }
			hasPassed := false
			Watch(ctx, "shop", e.Address, e.Health, every, slog.New(slog.DiscardHandler), func(_ Verdict, result error) {
				hasPassed = hasPassed || result == nil
			})
			if hasPassed != want {
				t.Errorf("the check %s has passed: %t, want %t", check, hasPassed, want)
			}
		})
	}
}

func TestTimedOutCheckNamesItsLimitAndSetting(t *testing.T) {
	for setting, want := range map[string]string{
		"":            "no response within 2s, the limit of --health-timeout",
		"the label x": "no response within 2s, the limit of the label x",
	} {
		e := slowEndpoint(t, "/")
		e.Health = e.Health.WithTimeout(2*time.Second, setting)
		e.HealthTimeout = e.Health.DefaultTimeout()
		synctest.Test(t, func(t *testing.T) {
			_, err := e.checkOnce(t.Context(), func(error) {})
			var tracker healthTracker
			for _, result := range []error{nil, err, err} {
				tracker.observe(time.Now(), result)
			}
			for _, text := range []string{err.Error(), SummarizeResult(err), tracker.Detail} {
				if !strings.Contains(text, want) {
					t.Errorf("%q lacks %q", text, want)
				}
			}
			tracker.observe(time.Now(), errors.New("another failure"))
			if strings.Contains(tracker.Detail, want) {
				t.Errorf("after another failure, the verdict is %+v", tracker.Verdict)
			}
		})
	}
}

func TestOnlyTheAgentRestsAfterASlowPassOfTheCheckHTTP(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		check                string
		result               error // Of each check but the first, which passes.
		took, interval, want time.Duration
	}{
		{"http", nil, 50 * ms, 950 * ms, 950 * ms},
		{"http", nil, 150 * ms, time.Second, 3 * time.Second},
		{"http", nil, 150 * ms, 5 * time.Second, 5 * time.Second},
		{"http", nil, 4 * time.Second, time.Second, 10 * time.Second},
		{"http", errors.New("status 500"), 150 * ms, time.Second, time.Second},
		{"/", nil, 150 * ms, time.Second, time.Second},
		{"tcp", nil, 150 * ms, time.Second, time.Second},
		{"grpc", nil, 150 * ms, time.Second, time.Second},
	} {
		e := slowEndpoint(t, tt.check)
		if err := e.prepare(); err != nil {
			t.Fatal(err)
		}
		if got := e.nextCheckDelay(time.Now(), tt.result, tt.took, 0); got != DefaultHealthInterval {
			t.Errorf("%+v: rollcall run pauses for %s", tt, got)
		}
		synctest.Test(t, func(t *testing.T) {
			var starts []time.Time
			e.Health.Check = withoutBody(func(context.Context) error {
				starts = append(starts, time.Now())
				time.Sleep(tt.took)
				if len(starts) == 1 {
					return nil
				}
				return tt.result
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			Watch(ctx, "shop", e.Address, e.Health, func() time.Duration { return tt.interval }, e.Logger, func(Verdict, error) {})
			if got := starts[2].Sub(starts[1]) - tt.took; got != tt.want {
				t.Errorf("%+v: the agent pauses for %s", tt, got)
			}
		})
	}
}
