package main

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// manyClusters is the number of clusters per Envoy. Without ADS, each cluster has its own stream.
const manyClusters = 800

// The ADS rows measure the memory of manyEnvoys Envoys, with one stream each, after the same number have already
// connected. Go's heap grows in steps, which would hide the memory used for a single Envoy.
const (
	manyEnvoys     = 20
	maxKBPerStream = 60.0  // Memory target for each stream.
	maxKBPerName   = 0.075 // Additional allowance for each subscribed name.
)

// gcSettleTime is how long the EDS server is given to collect garbage before its memory is read.
const gcSettleTime = 2 * time.Second

// memoryRows returns the rows for the memory that an EDS server uses per stream from a real Envoy.
func memoryRows() []row {
	var rows []row
	for _, api := range []string{"grpc", "delta"} {
		rows = append(rows, row{
			name: fmt.Sprintf("one Envoy, %d clusters over %s → RSS of the EDS server for each stream",
				manyClusters, api),
			want:      target{max: encodeCount(50)},
			unit:      kilobytes,
			maxTrials: 3,
			setup:     streamMemory(api),
		})
	}
	for _, api := range []string{"ads", "delta-ads"} {
		rows = append(rows, row{
			name: fmt.Sprintf("%d Envoys, %d clusters over %s → RSS of the EDS server for each stream",
				manyEnvoys, manyClusters, api),
			want:      target{max: encodeCount(maxKBPerStream + maxKBPerName*manyClusters)},
			unit:      kilobytes,
			maxTrials: 2,
			setup:     aggregatedMemory(api),
		})
	}
	return rows
}

// aggregatedMemory is like streamMemory, but for ADS, where one stream carries all clusters.
func aggregatedMemory(api string) setup {
	return func(_ context.Context, f *testfleet.Fleet) (trial, error) {
		return func(ctx context.Context) (time.Duration, error) {
			eds, err := f.EDS(ctx)
			if err != nil {
				return 0, err
			}
			defer eds.Kill()
			var before int
			for i := range 2 * manyEnvoys {
				proxy, err := f.StartEnvoy(api, "--service", strings.Join(manyServices(), ","),
					"--admin", "127.0.0.1:0", "--listen", "127.0.0.1:0")
				if err != nil {
					return 0, err
				}
				defer proxy.Kill()
				if err := localfleet.Eventually(ctx, checkConnected(f, api, i+1)); err != nil {
					return 0, err
				}
				if i == manyEnvoys-1 {
					time.Sleep(gcSettleTime)
					if before, err = residentKB(eds.PID()); err != nil {
						return 0, err
					}
				}
			}
			time.Sleep(gcSettleTime)
			after, err := residentKB(eds.PID())
			return encodeCount((after - before) / manyEnvoys), err
		}, nil
	}
}

// manyServices returns the service names that, together with the fleet's own service, make up manyClusters clusters.
func manyServices() (names []string) {
	for i := 1; i < manyClusters; i++ {
		names = append(names, fmt.Sprintf("service-%d", i))
	}
	return names
}

// streamMemory measures how much the EDS server's resident memory grows per stream, in KB, when one Envoy opens a
// stream for each of manyClusters clusters.
func streamMemory(api string) setup {
	return func(_ context.Context, f *testfleet.Fleet) (trial, error) {
		return func(ctx context.Context) (time.Duration, error) {
			eds, err := f.EDS(ctx)
			if err != nil {
				return 0, err
			}
			defer eds.Kill()
			before, err := residentKB(eds.PID())
			if err != nil {
				return 0, err
			}
			proxy, err := f.Envoy(ctx, api, "--service", strings.Join(manyServices(), ","))
			if err != nil {
				return 0, err
			}
			defer proxy.Kill()
			if err := localfleet.Eventually(ctx, checkStreamsAcked(f)); err != nil {
				return 0, err
			}
			time.Sleep(gcSettleTime)
			after, err := residentKB(eds.PID())
			return encodeCount((after - before) / manyClusters), err
		}, nil
	}
}

// checkConnected returns a check that passes once n Envoys are connected. It reads a metric, because listing all
// clients would make the server allocate more memory than the clients themselves use.
func checkConnected(f *testfleet.Fleet, api string, n int) func(context.Context) error {
	want := fmt.Sprintf("rollcall_xds_clients{transport=%q} %d\n", api, n)
	return func(ctx context.Context) error {
		metrics, err := f.API.Expect(ctx, http.StatusOK, http.MethodGet, "/metrics", "")
		if err == nil && !strings.Contains(metrics, want) {
			err = fmt.Errorf("%d Envoys are not connected yet", n)
		}
		return err
	}
}

// checkStreamsAcked returns a check that passes once every cluster's stream has acknowledged a response.
func checkStreamsAcked(f *testfleet.Fleet) func(context.Context) error {
	return func(ctx context.Context) error {
		var answer struct{ Clients []client.Follower }
		if err := f.API.Get(ctx, "/clients", &answer); err != nil {
			return err
		}
		acked := 0
		for _, c := range answer.Clients {
			for _, s := range c.Services {
				if s.Acked != "" {
					acked++
				}
			}
		}
		if acked != manyClusters {
			return fmt.Errorf("%d of %d streams have acknowledged", acked, manyClusters)
		}
		return nil
	}
}

var vmRSS = regexp.MustCompile(`(?m)^VmRSS:\s+(\d+) kB$`)

// residentKB returns the resident memory of a process in KB.
func residentKB(pid int) (int, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	found := vmRSS.FindSubmatch(status)
	if found == nil {
		return 0, fmt.Errorf("process %d has no VmRSS", pid)
	}
	return strconv.Atoi(string(found[1]))
}
