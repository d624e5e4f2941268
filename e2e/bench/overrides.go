package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
	"github.com/rollcall-fleet/rollcall/internal/testutil/freeport"
)

// overrideRows returns the benchmarks for overrides, with which an operator changes the state or weight of single
// endpoints. Each is one row of the results table, and its name has the form "event → what is measured".
func overrideRows() []row {
	return []row{
		{name: "PATCH → Envoy follows, over grpc", want: wantP99(20 * time.Millisecond), setup: patchToEnvoy},
		{
			name:  "override at one EDS server → active at the other",
			want:  wantMax(500 * time.Millisecond),
			setup: patchReplicates,
		},
		{
			name:      "EDS server started with 10,000 overrides → ready",
			want:      wantMax(time.Second),
			maxTrials: 10,
			setup:     startWithOverrides,
		},
		{
			name:      "with 10,000 overrides: upstream started → first 200 from it",
			want:      wantMax(100 * time.Millisecond),
			maxTrials: 30,
			setup:     startWhileOverridden,
		},
		{
			name:      "2,500 overrides by 16 clients, each on disk when answered",
			want:      wantMax(5 * time.Second),
			maxTrials: 3,
			setup:     manyWrites,
		},
	}
}

// patch overrides one endpoint of a service and returns the response body.
func patch(ctx context.Context, f *testfleet.Fleet, service, host, body string) (string, error) {
	return f.API.Expect(ctx, http.StatusOK, http.MethodPatch, "/edsservice/"+service+"/hosts/"+host, body)
}

// patchToEnvoy measures the time from excluding an endpoint until Envoy sends it no more requests.
func patchToEnvoy(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if err := startFleet(ctx, f, "grpc"); err != nil {
		return nil, err
	}
	a, err := startUpstream(ctx, f)
	if err != nil {
		return nil, err
	}
	b, err := startUpstream(ctx, f)
	if err != nil {
		return nil, err
	}
	both := func(ctx context.Context) error { return f.Client.ExpectIDs(ctx, a.ID, b.ID) }
	return func(ctx context.Context) (time.Duration, error) {
		load := startLoad(ctx, f)
		defer load.Stop()
		if _, err := load.First(ctx, answeredBy(a.ID)); err != nil {
			return 0, err
		}
		start := time.Now()
		if _, err := patch(ctx, f, f.Service, a.ID, `{"state":"exclude"}`); err != nil {
			return 0, err
		}
		answers, err := finishLoad(ctx, load)
		if failed := answers.Failed(); err == nil && len(failed) > 0 {
			err = fmt.Errorf("%d requests failed, the first: %w", len(failed), failed[0].Failure())
		}
		if err == nil {
			_, err = patch(ctx, f, f.Service, a.ID, `{"state":null}`)
		}
		if err == nil {
			err = localfleet.Eventually(ctx, both)
		}
		return timeOfLast(answers, start, answeredBy(a.ID)), err
	}, localfleet.Eventually(ctx, both)
}

// patchReplicates measures the time from sending an override to one server until it is active on the other.
func patchReplicates(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if _, err := f.EDS(ctx); err != nil {
		return nil, err
	}
	second, err := freeport.Addresses()
	if err != nil {
		return nil, err
	}
	p, err := f.StartEDSAt(second, "--join", f.Addresses.Gossip)
	if err != nil {
		return nil, err
	}
	other := localfleet.NewAPI(second.HTTP)
	if err := p.Await(ctx, other.Ready); err != nil {
		return nil, err
	}
	if _, err := startUpstream(ctx, f); err != nil {
		return nil, err
	}
	n := 0
	return func(ctx context.Context) (time.Duration, error) {
		n++
		start := time.Now()
		answer, err := patch(ctx, f, f.Service, fakeHostAddr(n), `{"state":"drain"}`)
		if err != nil {
			return 0, err
		}
		var patched struct{ Override struct{ ID string } }
		if err := json.Unmarshal([]byte(answer), &patched); err != nil {
			return 0, err
		}
		for {
			switch status, body, err := other.Do(ctx, http.MethodGet, "/overrides/"+patched.Override.ID, ""); {
			case err != nil:
				return 0, err
			case status == http.StatusOK:
				return time.Since(start), nil
			case status != http.StatusNotFound:
				return 0, fmt.Errorf("status %d: %s", status, body)
			}
		}
	}, nil
}

// fakeHostAddr returns a distinct address for each n, for an endpoint that does not exist.
func fakeHostAddr(n int) string { return fmt.Sprintf("10.%d.%d.%d:80", n>>16, n>>8&255, n&255) }

// manyOverrides is the server's default limit on active overrides.
const manyOverrides = 10_000

// overriddenServices is the number of services that the overrides are spread over.
const overriddenServices = 100

func serviceOf(n int) string { return fmt.Sprintf("service-%d", n%overriddenServices) }

// seedOverrides stores manyOverrides overrides in the EDS server's data directory, and stops the server.
func seedOverrides(ctx context.Context, f *testfleet.Fleet) error {
	p, err := f.EDS(ctx, "--http-rate", "0")
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(16)
	for n := range manyOverrides {
		g.Go(func() error {
			_, err := patch(ctx, f, serviceOf(n), fakeHostAddr(n),
				`{"state":"drain","load_balancing_weight":5,"reason":"ten thousand"}`)
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return p.Stop(context.WithoutCancel(ctx))
}

// startWithOverrides measures how long an EDS server takes to become ready when it has to load manyOverrides overrides.
func startWithOverrides(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	return func(ctx context.Context) (time.Duration, error) {
		p, err := f.EDS(ctx)
		if err != nil {
			return 0, err
		}
		took := time.Since(p.Started)
		return took, p.Stop(ctx)
	}, seedOverrides(ctx, f)
}

// startWhileOverridden repeats startRow on a server with many active overrides. The difference shows how much they slow
// down the handling of a membership change.
func startWhileOverridden(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if err := seedOverrides(ctx, f); err != nil {
		return nil, err
	}
	if err := startFleet(ctx, f, "grpc"); err != nil {
		return nil, err
	}
	var active struct{ Overrides []struct{} }
	if err := f.API.Get(ctx, "/overrides", &active); err != nil {
		return nil, err
	}
	if n := len(active.Overrides); n != manyOverrides {
		return nil, fmt.Errorf("%d overrides are active, want %d", n, manyOverrides)
	}
	return startUntilServed(f), nil
}

// manyWrites measures how long 16 concurrent clients take to create 2,500 overrides.
func manyWrites(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if _, err := f.EDS(ctx, "--http-rate", "0"); err != nil {
		return nil, err
	}
	if _, err := startUpstream(ctx, f); err != nil {
		return nil, err
	}
	err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		s, err := f.API.Service(ctx, f.Service)
		if err == nil && len(s.Hosts) == 0 {
			err = fmt.Errorf("service %s does not exist", f.Service)
		}
		return err
	})
	return func(ctx context.Context) (time.Duration, error) {
		begun := time.Now()
		g, ctx := errgroup.WithContext(ctx)
		g.SetLimit(16)
		for n := range 2500 {
			g.Go(func() error {
				_, err := patch(ctx, f, f.Service, fakeHostAddr(n),
					fmt.Sprintf(`{"load_balancing_weight":%d}`, 1+time.Now().UnixNano()%1000))
				return err
			})
		}
		err := g.Wait()
		return time.Since(begun), err
	}, err
}
