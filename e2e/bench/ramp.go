package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// rampRows returns the benchmarks for ramps (gradual traffic shifts) to a version that fails. The EDS server should
// notice the failure and roll the ramp back. Each benchmark is one row of the results table.
func rampRows() []row {
	return []row{
		{
			name:      "ramp to a version that answers 500 → last request to it",
			want:      wantMax(15 * time.Second), // The first 12 s are forgiven as a warm-up.
			maxTrials: 7,
			setup: badVersion(16*time.Second, func(answers localfleet.Answers, sent time.Time) time.Duration {
				return timeOfLast(answers, sent, func(a localfleet.Answer) bool { return a.Failure() != nil })
			}),
		},
		{
			name:      "the same → failed requests per 1,000, over 30 s",
			want:      wantCount(25), // 5% of the requests for 15 s.
			unit:      count,
			maxTrials: 3,
			setup: badVersion(30*time.Second, func(answers localfleet.Answers, _ time.Time) time.Duration {
				// Failures per 1,000 requests, rounded up.
				return encodeCount((1000*len(answers.Failed()) + len(answers) - 1) / len(answers))
			}),
		},
		{
			name:      "kill -9 of the last endpoint of a ramp's group → last failed request",
			want:      wantMax(25 * time.Millisecond),
			maxTrials: 30,
			setup:     killLastOfRamp,
		},
	}
}

// badVersion starts a ramp that initially sends 5% of requests to a version that responds with 500. Each trial sends
// requests for the given duration and passes the answers to computeResult.
func badVersion(
	duration time.Duration,
	computeResult func(answers localfleet.Answers, sent time.Time) time.Duration,
) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		if err := startFleet(ctx, f, "grpc"); err != nil {
			return nil, err
		}
		if _, err := startUpstream(ctx, f, "--tag", "version=1"); err != nil {
			return nil, err
		}
		splitPath := "/edsservice/" + f.Service + "/split?wait=acked"
		if _, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut,
			splitPath, `{"tag":"version","shares":{"2":0},"rest":100}`); err != nil {
			return nil, err
		}
		// This server runs until the benchmark exits.
		bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusInternalServerError)
		}))
		ip, port, _ := strings.Cut(bad.Listener.Addr().String(), ":")
		_, err := f.API.Expect(ctx, http.StatusCreated, http.MethodPost, "/edsservice/"+f.Service,
			fmt.Sprintf(`{"hosts":[{"ip_address":%q,"port":%s,"tags":{"version":"2"}}]}`, ip, port))
		return func(ctx context.Context) (time.Duration, error) {
			load := startLoad(ctx, f)
			defer load.Stop()
			if _, err := load.First(ctx, func(a localfleet.Answer) bool { return a.Failure() == nil }); err != nil {
				return 0, err
			}
			sent := time.Now()
			if _, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut, splitPath,
				`{"tag":"version","shares":{"2":100},"rest":0,"ramp":[{"share":5,"for":"1h"},{"share":100}],"abort_on":["errors"]}`); err != nil {
				return 0, err
			}
			time.Sleep(time.Until(sent.Add(duration)))
			answers, err := finishLoad(ctx, load)
			if err == nil && len(answers.Failed()) == 0 {
				err = fmt.Errorf("none of %d requests reached the bad version", len(answers))
			}
			return computeResult(answers, sent), err
		}, err
	}
}

// killLastOfRamp kills the only upstream of the version that a ramp shifts traffic to, and measures the time until the
// last failed request.
func killLastOfRamp(ctx context.Context, f *testfleet.Fleet) (trial, error) {
	if err := startFleet(ctx, f, "grpc"); err != nil {
		return nil, err
	}
	_, err := startUpstream(ctx, f, "--tag", "version=1")
	return func(ctx context.Context) (time.Duration, error) {
		if _, err := f.API.Expect(ctx, http.StatusOK, http.MethodPut, "/edsservice/"+f.Service+"/split",
			`{"tag":"version","shares":{"2":100},"rest":0,"ramp":[{"share":25,"for":"1h"},{"share":100}],"abort_on":["endpoint"]}`); err != nil {
			return 0, err
		}
		u, err := startUpstream(ctx, f, "--tag", "version=2")
		if err != nil {
			return 0, err
		}
		return measureRemovalOf(ctx, f, u, func(_ context.Context, u *localfleet.Upstream) error {
			return u.Signal(syscall.SIGKILL)
		})
	}, err
}
