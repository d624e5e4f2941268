package draining

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

// twoEnvoys is a fleet with a second Envoy, which can be suspended.
type twoEnvoys struct {
	*harness.Fleet
	second int // its process id
}

func newTwoEnvoys(t *testing.T) twoEnvoys {
	t.Helper()
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC)
	return twoEnvoys{h, h.AddExtraEnvoy(h.Addresses, envoy.DeltaADS).PID}
}

// signal suspends and resumes the second Envoy.
func (e twoEnvoys) signal(sig syscall.Signal) {
	e.T.Helper()
	must.NoError(e.T, syscall.Kill(e.second, sig))
}

// behind returns since when each client has not acknowledged a response, by transport.
func (e twoEnvoys) behind() map[string]time.Time {
	e.T.Helper()
	var answer struct{ Clients []client.Follower }
	must.NoError(e.T, e.API.Get(harness.Context(e.T), "/clients?all=true", &answer))
	behind := make(map[string]time.Time)
	for _, c := range answer.Clients {
		for _, s := range c.Services {
			behind[c.Transport] = s.BehindSince
		}
	}
	return behind
}

func TestLaggingClientIsListedUntilItAcknowledges(t *testing.T) {
	harness.Parallel(t)
	e := newTwoEnvoys(t)
	u := e.AddUpstream()
	e.AwaitAcked(u.Port, client.Acked{Have: 2, Of: 2})
	if b := e.behind(); len(b) != 2 || !b["eds"].IsZero() || !b["delta-ads"].IsZero() {
		t.Errorf("behind are %v", b)
	}
	e.signal(syscall.SIGSTOP)
	asked := time.Now()
	e.RequestOverride(200, "PATCH", u.ID, `{"state":"drain"}`)
	e.AwaitAcked(u.Port, client.Acked{Have: 1, Of: 2})
	var first map[string]time.Time
	e.Eventually("the other Envoy has both steps of the removal", func(context.Context) error {
		if first = e.behind(); !first["eds"].IsZero() || first["delta-ads"].IsZero() {
			return fmt.Errorf("behind are %v", first)
		}
		return nil
	})
	since := first["delta-ads"]
	if since.Before(asked.Add(-time.Millisecond)) || since.After(time.Now()) {
		t.Errorf("it was asked at %s, and behind are %v", asked, first)
	}
	e.RequestOverride(200, "PATCH", u.ID, `{"state":null}`)
	e.AwaitAcked(u.Port, client.Acked{Have: 1, Of: 2})
	if again := e.behind()["delta-ads"]; !again.Equal(since) {
		t.Errorf("behind since %s, with one more since %s", since, again)
	}
	e.signal(syscall.SIGCONT)
	e.AwaitAcked(u.Port, client.Acked{Have: 2, Of: 2})
	if b := e.behind(); !b["eds"].IsZero() || !b["delta-ads"].IsZero() {
		t.Errorf("behind are still %v", b)
	}
}

// awaitChangesAcked waits until every client has acknowledged n changes of a kind.
func (e twoEnvoys) awaitChangesAcked(kind string, want float64) {
	e.T.Helper()
	e.Eventually(kind+" is counted", func(ctx context.Context) error {
		got, err := e.changes(ctx, kind)
		if err == nil && got != want {
			err = fmt.Errorf("%v are, want %v", got, want)
		}
		return err
	})
}

func (e twoEnvoys) changes(ctx context.Context, kind string) (float64, error) {
	return harness.Metric(ctx, e.API, fmt.Sprintf("rollcall_change_acknowledged_seconds_count{kind=%q}", kind))
}

// The metric counts a change when every client has acknowledged it, not earlier.
func TestChangesAreTimedUntilEveryClientAcknowledges(t *testing.T) {
	harness.Parallel(t)
	harness.WithoutTwin(t, "the metric covers only a server's own clients")
	e := newTwoEnvoys(t)
	a, b := e.AddUpstream(), e.AddUpstream()
	e.awaitChangesAcked("serve", 2)
	must.NoError(t, a.Stop(harness.Context(t)))
	e.awaitChangesAcked("drain", 1)
	e.AwaitAcked(b.Port, client.Acked{Have: 2, Of: 2})

	e.signal(syscall.SIGSTOP)
	stopped := time.Now()
	b.Kill()
	e.AwaitRemoval(b) // the Envoy that is not suspended
	if n, err := e.changes(harness.Context(t), "lose"); err == nil {
		t.Errorf("%v are counted that one has not acknowledged", n)
	}
	time.Sleep(time.Second) // The metric must include this second, in which Envoy is suspended.
	e.signal(syscall.SIGCONT)
	e.awaitChangesAcked("lose", 1)
	sum := must.Get(harness.Metric(harness.Context(t), e.API, `rollcall_change_acknowledged_seconds_sum{kind="lose"}`))(t)
	if sum < 0.9 || sum > time.Since(stopped).Seconds() {
		t.Errorf("it is said to have taken %.3f s", sum)
	}
	e.awaitChangesAcked("serve", 2)
	e.awaitChangesAcked("drain", 1)
}
