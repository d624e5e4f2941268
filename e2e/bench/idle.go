package main

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// idleDuration is how long the CPU time of idle upstreams is measured.
const idleFor = 5 * time.Second

// idleRows returns the rows for the memory and CPU use of an idle upstream in a gossip pool of ten.
func idleRows() []row {
	return []row{
		{name: "idle upstream, one of ten → RSS", want: wantMax(counted(14_000)), unit: kilobytes, most: 5, compared: true, setup: idle(memoryOf("Rss"))},
		{name: "idle upstream, one of ten → private memory", want: wantMax(counted(5_000)), unit: kilobytes, most: 5, compared: true, setup: idle(memoryOf("Private_Clean", "Private_Dirty"))},
		{name: "idle upstream, one of ten → processor time a second", want: wantMax(700 * time.Microsecond), most: 5, compared: true, setup: idle(processorTime)},
	}
}

// idleSetup starts ten upstreams. Each trial calls figure, which returns a total over all of them, and reports the
// mean.
func idle(figure func([]*localfleet.Upstream) (time.Duration, error)) setup {
	return func(ctx context.Context, f *localfleet.Fleet) (trial, error) {
		fleet, err := faults.NewFleet(ctx, f, "delta-ads", 10)
		time.Sleep(2 * idleFor) // Let the garbage from startup be collected.
		return func(context.Context) (time.Duration, error) {
			sum, err := figure(fleet.Upstreams)
			return sum / time.Duration(len(fleet.Upstreams)), err
		}, err
	}
}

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
				sum += counted(n)
			}
		}
		return sum, nil
	}
}

func processorTime(upstreams []*localfleet.Upstream) (time.Duration, error) {
	before, err := usedBy(upstreams)
	if err != nil {
		return 0, err
	}
	since := time.Now()
	time.Sleep(idleFor)
	after, err := usedBy(upstreams)
	return time.Duration(float64(after-before) / time.Since(since).Seconds()), err
}

// totalCPUTime returns the combined CPU time of the upstreams.
func usedBy(upstreams []*localfleet.Upstream) (sum time.Duration, err error) {
	for _, u := range upstreams {
		used, err := faults.CPUTime(u.Process)
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}
