package status

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// readHistory is that of the fleet's service, oldest first.
func readHistory(h *harness.Fleet) []client.StateChange {
	h.T.Helper()
	c := must.Get(client.New(client.Options{Servers: []string{h.Addresses.HTTP}}))(h.T)
	defer c.Close()
	got := must.Get(c.History(harness.Context(h.T), client.HistoryQuery{Service: h.Service}))(h.T)
	slices.Reverse(got.Value)
	return got.Value
}

// states are those that an upstream had.
func states(u *localfleet.Upstream, changes []client.StateChange) string {
	var had []string
	for _, c := range changes {
		if c.ID == u.ID {
			had = append(had, c.State)
		}
	}
	return strings.Join(had, " ")
}

func TestHistoryOutlivesAnEDSServerThatCrashes(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	stays, dies := h.AddUpstream(), h.AddUpstream()
	has := func(u *localfleet.Upstream, want string) {
		t.Helper()
		h.Eventually("history", func(context.Context) error {
			if got := states(u, readHistory(h)); got != want {
				return fmt.Errorf("the states of %s are %q, want %q", u.ID, got, want)
			}
			return nil
		})
	}
	has(stays, "healthy")
	has(dies, "healthy")
	dies.Kill()
	has(dies, "healthy dead")
	h.Eventually("the death is written", func(context.Context) error {
		db, err := os.ReadFile(harness.DatabaseOf(h))
		if err == nil && !regexp.MustCompile(`"id":"`+dies.ID+`","kind":"endpoint","state":"dead"`).Match(db) {
			err = errors.New("it is not in the database")
		}
		return err
	})
	h.Request(200, "PATCH", "/edsservice/other/hosts/10.1.2.3:80", `{"state":"drain"}`) // is on disk after it
	before := readHistory(h)

	server.Kill()
	h.AddEDS()
	after := readHistory(h)
	if len(after) < len(before) || !slices.EqualFunc(before, after[:len(before)], func(a, b client.StateChange) bool { return a.At.Equal(b.At) && a.State == b.State }) {
		t.Errorf("after the crash the history is\n%+v\nit was\n%+v", after, before)
	}
	if got := states(stays, after); got != "healthy" {
		t.Errorf("an endpoint that never changed had the states %q", got)
	}
	for _, c := range after {
		if c.Cause == "" {
			t.Errorf("%+v has no cause", c)
		}
	}
}

func TestRemovalSaysForHowLongEnvoysCouldUseTheEndpoint(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	stays, leaves := h.AddUpstream(), h.AddUpstream()
	h.AddEnvoy("delta-ads")
	h.AwaitUpstreams(stays, leaves)
	asked := time.Now()
	h.Request(200, "PATCH", "/edsservice/"+h.Service+"/hosts/"+leaves.ID, `{"state":"drain","reason":"disk"}`)
	h.Eventually("exposure", func(context.Context) error {
		changes := readHistory(h)
		if len(changes) == 0 {
			return errors.New("the history is empty")
		}
		last := changes[len(changes)-1]
		if last.ID != leaves.ID || last.Served || !strings.Contains(last.Cause, "disk") || last.Exposure == nil {
			return fmt.Errorf("the latest change is %+v", last)
		}
		if last.Exposure.Clients != 1 || last.Exposure.MedianMS > time.Since(asked).Milliseconds() || len(last.Exposure.Worst) != 1 {
			return fmt.Errorf("the exposure is %+v", last.Exposure)
		}
		return nil
	})
}
