package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// manyQueries is the number of concurrent blocking queries for one service in the memory row.
const manyQueries = 1000

// consulRows returns the benchmarks for blocking queries (long polls) to the Consul-compatible API. Each is one row of
// the results table, and its name has the form "event → what is measured".
func consulRows() []row {
	return []row{
		{
			name:      "kill -9 → Consul blocking query answered",
			want:      wantMax(250 * time.Millisecond),
			maxTrials: 30,
			setup:     queryAfterKill,
		},
		{
			name:  "override answered → Consul blocking query answered",
			want:  wantP99(5 * time.Millisecond),
			setup: queryAfterOverride(0),
		},
		{
			name:  "the same in a service of 1,000 endpoints: Consul blocking query answered",
			want:  wantP99(5 * time.Millisecond),
			setup: queryAfterOverride(999),
		},
		{
			name:      fmt.Sprintf("%d Consul blocking queries → RSS of the EDS server", manyQueries),
			want:      wantMax(encodeCount(40_000)),
			unit:      kilobytes,
			maxTrials: 3,
			setup:     queryMemory,
		},
	}
}

// startBlockingQueries starts count blocking queries for f's service, and waits until the server is holding them all.
// The queries return at the next change.
func startBlockingQueries(ctx context.Context, f *testfleet.Fleet, count int) (*errgroup.Group, error) {
	path := "/v1/health/service/" + f.Service
	var list []struct{ Service struct{ ModifyIndex uint64 } }
	err := localfleet.Eventually(ctx, func(ctx context.Context) error {
		err := f.API.Get(ctx, path, &list)
		if err == nil && len(list) == 0 {
			err = fmt.Errorf("service %s has no endpoint", f.Service)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	queries, queryCtx := errgroup.WithContext(ctx)
	for range count {
		queries.Go(func() error {
			url := fmt.Sprintf("http://%s%s?index=%d", f.Addresses.HTTP, path, list[0].Service.ModifyIndex)
			req, err := http.NewRequestWithContext(queryCtx, http.MethodGet, url, nil)
			if err != nil {
				return err
			}
			resp, err := http.DefaultClient.Do(req) // The client in f.API has a timeout that is too short for this.
			if err != nil {
				return err
			}
			_, err = io.Copy(io.Discard, resp.Body)
			return errors.Join(err, resp.Body.Close())
		})
	}
	return queries, localfleet.Eventually(ctx, func(ctx context.Context) error {
		metrics, err := f.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, fmt.Sprintf("\nrollcall_blocking_queries %d\n", count)) {
			err = fmt.Errorf("%d queries are not waiting yet", count)
		}
		return err
	})
}

// startWithConsulAPI starts an EDS server with the Consul-compatible API, and one upstream.
func startWithConsulAPI(ctx context.Context, f *testfleet.Fleet) (*localfleet.Process, *localfleet.Upstream, error) {
	eds, err := f.EDS(ctx, "--consul", "--max-connections", "2000")
	if err != nil {
		return nil, nil, err
	}
	u, err := startUpstream(ctx, f)
	return eds, u, err
}

// queryAfterKill measures the time from killing an upstream until a blocking query returns.
func queryAfterKill(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	_, _, err := startWithConsulAPI(ctx, f)
	return func(ctx context.Context) (time.Duration, error) {
		u, err := startUpstream(ctx, f)
		if err != nil {
			return 0, err
		}
		if err := localfleet.Eventually(ctx, func(ctx context.Context) error {
			body, err := f.API.Expect(ctx, http.StatusOK, http.MethodGet, "/v1/catalog/service/"+f.Service, "")
			if err == nil && !strings.Contains(body, u.ID) {
				err = fmt.Errorf("%s is not served", u.ID)
			}
			return err
		}); err != nil {
			return 0, err
		}
		query, err := startBlockingQueries(ctx, f, 1)
		if err != nil {
			return 0, err
		}
		killed := time.Now()
		u.Kill()
		err = query.Wait()
		return time.Since(killed), err
	}, err
}

// queryAfterOverride measures the time from the response to an override until a blocking query returns. The service has
// one upstream and the given number of other endpoints.
func queryAfterOverride(otherEndpoints int) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		_, u, err := startWithConsulAPI(ctx, f)
		if err == nil && otherEndpoints > 0 {
			err = mergeHosts(ctx, f, otherEndpoints)
		}
		weight := 1
		return func(ctx context.Context) (time.Duration, error) {
			query, err := startBlockingQueries(ctx, f, 1)
			if err != nil {
				return 0, err
			}
			weight++
			answered := make(chan time.Time, 1)
			go func() { _ = query.Wait(); answered <- time.Now() }()
			_, err = patch(ctx, f, f.Service, u.ID, fmt.Sprintf(`{"load_balancing_weight":%d}`, weight))
			changed := time.Now()
			return max(0, (<-answered).Sub(changed)), err
		}, err
	}
}

// mergeHosts adds count fake endpoints to the fleet's service.
func mergeHosts(ctx context.Context, f *testfleet.Fleet, count int) error {
	hosts := make([]string, count)
	for n := range hosts {
		hosts[n] = fmt.Sprintf(`{"ip_address":"10.0.%d.%d","port":80}`, n>>8, n&255)
	}
	_, err := f.API.Expect(ctx, http.StatusCreated, http.MethodPost,
		"/edsservice/"+f.Service, `{"hosts":[`+strings.Join(hosts, ",")+`]}`)
	return err
}

// queryMemory measures how much the EDS server's resident memory grows, in KB, while it holds manyQueries blocking
// queries.
func queryMemory(_ context.Context, f *testfleet.Fleet) (trial, error) {
	return func(ctx context.Context) (time.Duration, error) {
		eds, u, err := startWithConsulAPI(ctx, f)
		if err != nil {
			return 0, err
		}
		defer eds.Kill()
		time.Sleep(gcSettleTime)
		before, err := residentKB(eds.PID())
		if err != nil {
			return 0, err
		}
		queries, err := startBlockingQueries(ctx, f, manyQueries)
		if err != nil {
			return 0, err
		}
		time.Sleep(gcSettleTime)
		after, err := residentKB(eds.PID())
		u.Kill()
		_ = queries.Wait() // The kill is the change that makes the queries return.
		return encodeCount(after - before), err
	}, nil
}
