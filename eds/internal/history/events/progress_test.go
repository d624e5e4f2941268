package events

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// fakeRollouts implements Rollouts.
type fakeRollouts struct {
	mu    sync.Mutex
	all   []ledger.Rollout
	last  uint64
	looks int           // at a service
	takes time.Duration // each
}

// set notes how far the clients of a service are with the last push, a new one if changed.
func (f *fakeRollouts) set(service string, changed bool, have, of int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.all, func(r ledger.Rollout) bool { return r.Service == service })
	if i < 0 {
		i, f.all = len(f.all), append(f.all, ledger.Rollout{Service: service})
	}
	if changed {
		f.last++
		f.all[i].Push = f.last
	}
	f.all[i].NumAcked, f.all[i].Total = have, of
}

func (f *fakeRollouts) ChangedSince(after uint64) (services []string, last uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, r := range f.all {
		if r.Push > after {
			services = append(services, r.Service)
		}
	}
	return services, f.last
}

func (f *fakeRollouts) Rollout(service string) ledger.Rollout {
	time.Sleep(f.takes)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.looks++
	return f.all[slices.IndexFunc(f.all, func(r ledger.Rollout) bool { return r.Service == service })]
}

// runHub runs a Hub on f in a synctest bubble.
func runHub(t *testing.T, f *fakeRollouts, do func(h *Hub)) {
	synctest.Test(t, func(t *testing.T) {
		h := newHub(new([]override.Override))
		h.Rollouts = f
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { h.Run(ctx) })
		do(h)
		stop()
		running.Wait()
	})
}

func subscribe(t *testing.T, h *Hub) *Reader {
	t.Helper()
	r, err := h.Subscribe("")
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// wantProgress waits for the Hub's next poll, and compares what a reader gets as "service have/of".
func wantProgress(t *testing.T, r *Reader, want ...string) {
	t.Helper()
	time.Sleep(progressInterval + progressTimeBudget)
	synctest.Wait()
	taken, err := r.Take()
	if err != nil {
		t.Fatal(err)
	}
	got := []string{}
	for _, e := range taken {
		var p Progress
		if err := json.Unmarshal(e.Data, &p); err != nil {
			t.Fatal(err)
		}
		got = append(got, fmt.Sprintf("%s %d/%d", p.Service, p.Acked, p.Total))
	}
	if strings.Join(got, ", ") != strings.Join(want, ", ") {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestProgressIsReportedUntilAllClientsHaveAcknowledged(t *testing.T) {
	f := &fakeRollouts{}
	f.set("old", true, 3, 3)
	f.set("stuck", true, 2, 3)
	runHub(t, f, func(h *Hub) {
		time.Sleep(time.Second)
		if f.looks > 0 {
			t.Errorf("without a reader %d services are looked at", f.looks)
		}
		r := subscribe(t, h)
		wantProgress(t, r, "stuck 2/3")
		wantProgress(t, r)
		f.set("no client", true, 0, 0)
		f.set("web", true, 0, 3)
		wantProgress(t, r, "web 0/3")
		f.set("web", false, 1, 3)
		f.set("old", true, 3, 3)
		wantProgress(t, r, "old 3/3", "web 1/3")
		f.set("web", false, 3, 3)
		wantProgress(t, r, "web 3/3")
		f.set("web", true, 3, 3) // between two looks
		wantProgress(t, r, "web 3/3")
		wantProgress(t, subscribe(t, h), "stuck 2/3", "old 3/3", "web 3/3")
		time.Sleep(completedProgressTTL)
		wantProgress(t, subscribe(t, h), "stuck 2/3")
		if h.lastEventNumber > 0 {
			t.Errorf("progress takes %d places in the ring", h.lastEventNumber)
		}
	})
}

func TestSlowReaderGetsTheLatestProgress(t *testing.T) {
	f := &fakeRollouts{}
	runHub(t, f, func(h *Hub) {
		r := subscribe(t, h)
		for have := range 10 {
			f.set("web", have == 0, have, 10)
			time.Sleep(progressInterval)
		}
		wantProgress(t, r, "web 9/10")
	})
}

func TestLatestChangesComeFirstWhenThereIsTooMuchToLookAt(t *testing.T) {
	f := &fakeRollouts{takes: progressTimeBudget / 5}
	for i := range 100 {
		f.set(fmt.Sprintf("s%02d", i), true, 0, 1)
	}
	runHub(t, f, func(h *Hub) {
		r := subscribe(t, h)
		wantProgress(t, r, "s00 0/1", "s01 0/1", "s02 0/1", "s03 0/1", "s04 0/1")
		f.set("web", true, 0, 1)
		wantProgress(t, r, "web 0/1", "s05 0/1", "s06 0/1", "s07 0/1", "s08 0/1")
	})
}
