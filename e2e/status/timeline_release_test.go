package status

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	// failuresPerOutage is how many requests in a row must fail before the caller counts an outage.
	failuresPerOutage = 20
	// timelineTolerance is how far the server's time of an event may be from the caller's.
	timelineTolerance = 3 * time.Second
)

// outsideCaller sends a request through Envoy every 50 ms, and records when its series of failures began.
type outsideCaller struct {
	mu        sync.Mutex
	failures  int // In a row.
	failingAt time.Time
	outages   []time.Time
}

func (c *outsideCaller) run(ctx context.Context, h *harness.Fleet) {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for range tick.C {
		resp, err := h.Proxy(ctx, http.MethodGet, h.Service, "/")
		if ctx.Err() != nil {
			return
		}
		c.record(err == nil && resp.StatusCode == http.StatusOK)
	}
}

func (c *outsideCaller) record(isOK bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isOK {
		c.failures = 0
		return
	}
	c.failures++
	switch c.failures {
	case 1:
		c.failingAt = time.Now()
	case failuresPerOutage:
		c.outages = append(c.outages, c.failingAt)
	}
}

func (c *outsideCaller) await(h *harness.Fleet, isFailing bool) {
	h.Eventually(fmt.Sprint("the caller is in an outage: ", isFailing), func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		if got := c.failures >= failuresPerOutage; got != isFailing {
			return fmt.Errorf("%d requests in a row have failed", c.failures)
		}
		return nil
	})
}

// disturbedService is a service with two copies. It records what the timeline should say about its disturbances.
type disturbedService struct {
	*harness.Pair
	caller  outsideCaller
	copies  []*localfleet.Upstream
	version int
	crashes int
}

func (in *disturbedService) startCopies() {
	for len(in.copies) < 2 {
		in.copies = append(in.copies, in.AddUpstream("--tag", fmt.Sprint("version=", in.version)))
	}
	in.AwaitUpstreams(in.copies...)
	in.caller.await(in.Fleet, false)
}

func (in *disturbedService) crash(n int) {
	for _, u := range in.copies[:n] {
		u.Kill()
	}
	in.copies = in.copies[n:]
	in.crashes += n
	if len(in.copies) == 0 {
		in.caller.await(in.Fleet, true)
	} else {
		in.AwaitUpstreams(in.copies...)
	}
	in.startCopies()
}

func (in *disturbedService) deploy() {
	old := in.copies
	in.copies = nil
	in.version++
	for _, u := range old {
		in.copies = append(in.copies, in.AddUpstream("--tag", fmt.Sprint("version=", in.version)))
		must.NoError(in.T, u.Stop(harness.Context(in.T)))
	}
	in.startCopies()
}

func (in *disturbedService) pinToNothing() {
	in.RequestService(http.StatusOK, http.MethodPut, `{"hosts":[]}`)
	in.caller.await(in.Fleet, true)
	in.RequestService(http.StatusNoContent, http.MethodDelete, "")
	in.caller.await(in.Fleet, false)
}

func (in *disturbedService) restartServer(i int) {
	in.Restart(i, syscall.SIGTERM)
	in.AwaitServed(in.Service, len(in.copies))
}

// awaitEndOfOutages keeps two outages apart that the timeline would rightly combine.
func (in *disturbedService) awaitEndOfOutages() (timeline client.Timeline) {
	in.Eventually("every outage has ended", func(ctx context.Context) error {
		timeline = client.Timeline{}
		if err := in.API.Get(ctx, "/timeline", &timeline); err != nil {
			return err
		}
		if slices.ContainsFunc(timeline.Outages, func(o client.Outage) bool { return o.End.IsZero() }) {
			return fmt.Errorf("the outages are %+v", timeline.Outages)
		}
		return nil
	})
	return timeline
}

func TestReleaseTimelineAgreesWithAnOutsideCaller(t *testing.T) {
	harness.ParallelFirst(t)
	in := &disturbedService{Pair: harness.NewPair(t), version: 1}
	in.AddEnvoyOfBoth(envoy.DeltaADS)
	in.startCopies()
	ctx, stop := context.WithCancel(t.Context())
	var calling sync.WaitGroup
	calling.Go(func() { in.caller.run(ctx, in.Fleet) })
	defer calling.Wait()
	defer stop()
	in.Eventually("the server knows the normal traffic", func(ctx context.Context) error {
		var overview client.Overview
		if err := in.API.Get(ctx, "/overview", &overview); err != nil {
			return err
		}
		if len(overview.Services) == 0 || len(overview.Services[0].Done) == 0 {
			return fmt.Errorf("the overview is %+v", overview)
		}
		return nil
	})

	steps := []func(){
		func() { in.crash(1) }, func() { in.crash(2) }, func() { in.crash(2) }, in.deploy, in.deploy, in.pinToNothing,
		func() { in.restartServer(0) }, func() { in.restartServer(1) },
	}
	const seed = 7
	var timeline client.Timeline
	for _, i := range rand.New(rand.NewPCG(seed, 0)).Perm(len(steps)) {
		steps[i]()
		timeline = in.awaitEndOfOutages()
	}
	stop()
	calling.Wait()

	outages := slices.DeleteFunc(timeline.Outages, func(o client.Outage) bool { return o.Partial })
	slices.Reverse(outages)
	matches := func(o client.Outage, began time.Time) bool { return o.Begin.Sub(began).Abs() <= timelineTolerance }
	if !slices.EqualFunc(outages, in.caller.outages, matches) {
		t.Errorf("the timeline has the outages %+v, and the caller's began at %v", outages, in.caller.outages)
	}
	crashes := 0
	for _, change := range timeline.Endpoints {
		if change.Change == "crashed" {
			crashes += change.Count
		}
	}
	deploys := slices.DeleteFunc(timeline.Deploys, func(d client.Deploy) bool { return d.AfterFailure })
	if crashes != in.crashes || len(deploys) != in.version-1 || len(timeline.Reboots) > 0 {
		t.Errorf("after %d crashes and %d deploys, the timeline has the changes %+v, the deploys %+v and the reboots %+v",
			in.crashes, in.version-1, timeline.Endpoints, deploys, timeline.Reboots)
	}
}
