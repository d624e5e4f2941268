package operator

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/internal/release"
)

func TestRestartsStopOnlyForAnInstanceThatIsKnownToBeBad(t *testing.T) {
	// Each case changes the answer about a healthy instance. It gets the number of requests so far.
	for name, tt := range map[string]struct {
		change     func(c *client.RequestCounts, n uint64) error
		want       string
		isRejected bool
	}{
		"good":            {func(*client.RequestCounts, uint64) error { return nil }, "<nil>", false},
		"dead":            {func(c *client.RequestCounts, n uint64) error { c.Host.Failed = n; return nil }, "requests failed", true},
		"hangs":           {func(c *client.RequestCounts, _ uint64) error { c.Host.Done = 0; return nil }, "has finished", true},
		"crashes":         {func(c *client.RequestCounts, n uint64) error { c.Served = n < 9; return nil }, "no longer in service", true},
		"crashes at once": {func(c *client.RequestCounts, _ uint64) error { c.Served, c.Down = false, true; return nil }, "no longer in service", true},
		"served late":     {func(c *client.RequestCounts, n uint64) error { c.Served = n > 9; return nil }, "<nil>", false},
		"drained":         {func(c *client.RequestCounts, _ uint64) error { c.Served = false; return nil }, "not in service", false},
		"no Envoy":        {func(c *client.RequestCounts, _ uint64) error { c.Reported = false; return nil }, "no Envoy", false},
		"no server":       {func(*client.RequestCounts, uint64) error { return client.ErrUnreachable }, client.ErrUnreachable.Error(), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			var n uint64
			began := time.Now()
			err := watchInstance(t.Context(), io.Discard, "10.0.0.7:80", release.FirstSettle, func() (client.RequestCounts, error) {
				n++
				totals := client.RequestTotals{Sent: n, Done: n}
				counts := client.RequestCounts{Served: true, Reported: true, Host: totals, Others: totals}
				err := tt.change(&counts, n)
				return counts, err
			})
			_, isRejected := errors.AsType[rejectedInstance](err)
			if !strings.Contains(fmt.Sprint(err), tt.want) || isRejected != tt.isRejected || time.Since(began) > 25*time.Second {
				t.Errorf("%s: it returned %#v after %s, want %q", name, err, time.Since(began), tt.want)
			}
		})
	}
}
