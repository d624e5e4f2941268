package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// idleDuration is how long the CPU time of idle upstreams is measured.
const idleDuration = 5 * time.Second

// idleRows returns the rows for the memory and CPU use of an idle upstream in a gossip pool of ten.
func idleRows() []row {
	return []row{
		{
			name:              "idle upstream, one of ten → RSS",
			want:              wantMax(encodeCount(14_000)),
			unit:              kilobytes,
			maxTrials:         5,
			comparedByDefault: true,
			setup:             idleSetup(memoryOf("Rss")),
		},
		{
			name:              "idle upstream, one of ten → private memory",
			want:              wantMax(encodeCount(5_000)),
			unit:              kilobytes,
			maxTrials:         5,
			comparedByDefault: true,
			setup:             idleSetup(memoryOf("Private_Clean", "Private_Dirty")),
		},
		{
			name:              "idle upstream, one of ten → CPU time per second",
			want:              wantMax(700 * time.Microsecond),
			maxTrials:         5,
			comparedByDefault: true,
			setup:             idleSetup(cpuPerSecond),
		},
	}
}

// idleSetup starts ten upstreams. Each trial calls measureTotal, which returns a total over all of them, and reports
// the mean.
func idleSetup(measureTotal func([]*localfleet.Upstream) (time.Duration, error)) setup {
	return func(ctx context.Context, f *testfleet.Fleet) (trial, error) {
		fleet, err := scenarios.NewFleet(ctx, f, "delta-ads", 10)
		time.Sleep(2 * idleDuration) // Let the garbage from startup be collected.
		return func(context.Context) (time.Duration, error) {
			sum, err := measureTotal(fleet.Upstreams)
			return sum / time.Duration(len(fleet.Upstreams)), err
		}, err
	}
}

// memoryOf returns a function that adds up the given fields of /proc/PID/smaps_rollup over all upstreams. The sum is in
// KB, and encodeCount packs it into the time.Duration that all trials return.
func memoryOf(fields ...string) func([]*localfleet.Upstream) (time.Duration, error) {
	return func(upstreams []*localfleet.Upstream) (sum time.Duration, err error) {
		for _, u := range upstreams {
			maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", u.PID()))
			if err != nil {
				return 0, err
			}
			for _, field := range fields {
				found := regexp.MustCompile(`(?m)^` + field + `:\s+(\d+) kB$`).FindSubmatch(maps)
				if found == nil {
					return 0, fmt.Errorf("process %d has no %s", u.PID(), field)
				}
				n, err := strconv.Atoi(string(found[1]))
				if err != nil {
					return 0, err
				}
				sum += encodeCount(n)
			}
		}
		return sum, nil
	}
}

func cpuPerSecond(upstreams []*localfleet.Upstream) (time.Duration, error) {
	before, err := totalCPUTime(upstreams)
	if err != nil {
		return 0, err
	}
	since := time.Now()
	time.Sleep(idleDuration)
	after, err := totalCPUTime(upstreams)
	return time.Duration(float64(after-before) / time.Since(since).Seconds()), err
}

// totalCPUTime returns the combined CPU time of the upstreams.
func totalCPUTime(upstreams []*localfleet.Upstream) (sum time.Duration, err error) {
	for _, u := range upstreams {
		used, err := scenarios.CPUTime(u.Process)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}
