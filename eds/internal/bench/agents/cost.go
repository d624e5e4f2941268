package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

const (
	// changeInterval is long enough that a server does not coalesce two changes.
	changeInterval = time.Second
	// heapSettleTime is how long a server may take to notice that it is idle, and to return memory to the OS.
	heapSettleTime = time.Minute
)

// usage is what a server has used, either since its start or within a period.
type usage struct {
	cpu       time.Duration
	allocated float64 // In bytes.
}

// readUsage returns each server's usage since its start.
func readUsage(ctx context.Context, serverPIDs []int) ([]usage, error) {
	used := make([]usage, len(serverPIDs))
	for i, pid := range serverPIDs {
		var err error
		if used[i].allocated, err = sumMetric(ctx, serverAddr(i, apiPort), "go_memstats_alloc_bytes_total"); err != nil {
			return nil, err
		}
		if used[i].cpu, err = cpuTime(pid); err != nil {
			return nil, err
		}
	}
	return used, nil
}

// awaitReplication waits until the other servers also serve all endpoints. They can be far behind the first, and their
// catching up must not count as idle time. It polls slowly, because each scrape visits the whole fleet.
func (o options) awaitReplication(ctx context.Context) error {
	for server := 1; server < o.servers; {
		served, err := countServed(ctx, serverAddr(server, apiPort))
		if err != nil {
			return err
		}
		if served == o.machines*o.endpoints {
			server++
		} else if err := backoff.Sleep(ctx, 5*time.Second); err != nil {
			return err
		}
	}
	return nil
}

func printRegistrationCost(ctx context.Context, serverPIDs []int) error {
	used, err := readUsage(ctx, serverPIDs)
	for i := range used {
		fmt.Printf("  server %d: %.0f s of CPU time, %.0f MB allocated\n", i+1, used[i].cpu.Seconds(), used[i].allocated/1e6)
	}
	return err
}

// awaitRest waits until the clients have received everything, which is when their count of responses stops growing, and
// then for heapSettleTime.
func awaitRest(ctx context.Context, clients int, received *atomic.Int64) error {
	// If there are any clients, a count of zero means that they have not started yet.
	for last := int64(0); (last == 0 && clients > 0) || last != received.Load(); {
		last = received.Load()
		if err := backoff.Sleep(ctx, 5*time.Second); err != nil {
			return err
		}
	}
	return backoff.Sleep(ctx, heapSettleTime)
}

// period is the result of measurePeriod.
type period struct {
	took  time.Duration
	steps int
	used  []usage // By server.
}

// measurePeriod calls step repeatedly for o.window, and returns what the servers used meanwhile. The number of steps is
// even.
func (o options) measurePeriod(ctx context.Context, name string, serverPIDs []int, step func(n int) error) (period, error) {
	var p period
	err := o.profile(ctx, name, func() error {
		before, err := readUsage(ctx, serverPIDs)
		if err != nil {
			return err
		}
		began := time.Now()
		for ; time.Since(began) < o.window || p.steps%2 != 0; p.steps++ {
			if err := step(p.steps); err != nil {
				return err
			}
		}
		p.used, err = readUsage(ctx, serverPIDs)
		p.took = time.Since(began)
		for i := range p.used {
			p.used[i].cpu -= before[i].cpu
			p.used[i].allocated -= before[i].allocated
		}
		return err
	})
	return p, err
}

// measureCost prints each server's CPU time and memory at rest, and what one change costs on top of that. The changes are
// exits and starts of applications, each time on another machine. Both periods query the servers equally often, so that
// the subtraction removes the cost of the queries.
func (o options) measureCost(ctx context.Context, serverPIDs []int, machines []*machine) error {
	await := func(m *machine, endpoint int, wantServed bool) error {
		if err := backoff.Sleep(ctx, changeInterval); err != nil {
			return err
		}
		return o.awaitEndpoint(ctx, &m.endpoints[endpoint], wantServed)
	}
	idle, err := o.measurePeriod(ctx, "idle", serverPIDs, func(int) error { return await(machines[0], 0, true) })
	if err != nil {
		return err
	}
	fmt.Println("at rest:")
	for i, pid := range serverPIDs {
		fmt.Printf("  server %d: %.1f%% of a core, %s\n", i+1, 100*idle.used[i].cpu.Seconds()/idle.took.Seconds(), memorySummary(pid))
	}

	busy, err := o.measurePeriod(ctx, "change", serverPIDs, func(n int) error {
		// The last machines go first, because measureChanges uses the first ones and damping would delay a second restart.
		m, endpoint := machines[len(machines)-1-n/2%len(machines)], n/2%o.endpoints
		state := []agentproto.State{agentproto.Exited, agentproto.Running}[n%2]
		if err := m.reportState(endpoint, state); err != nil {
			return err
		}
		return await(m, endpoint, state == agentproto.Running)
	})
	if err != nil {
		return err
	}
	fmt.Printf("one change (mean of %d):\n", busy.steps)
	scale, changes := busy.took.Seconds()/idle.took.Seconds(), float64(busy.steps)
	for i := range serverPIDs {
		cpuSeconds := busy.used[i].cpu.Seconds() - scale*idle.used[i].cpu.Seconds()
		allocated := busy.used[i].allocated - scale*idle.used[i].allocated
		fmt.Printf("  server %d: %.1f ms of CPU time, %.1f MB allocated\n", i+1, 1e3*cpuSeconds/changes, allocated/1e6/changes)
	}
	return nil
}

// cpuTime returns the CPU time that a process has used.
func cpuTime(pid int) (time.Duration, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	fields := strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
	// These fields are utime and stime, in ticks of 10 ms. See proc_pid_stat(5).
	user, _ := strconv.Atoi(fields[11])
	system, _ := strconv.Atoi(fields[12])
	return time.Duration(user+system) * 10 * time.Millisecond, nil
}

func memorySummary(pid int) string {
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	var lines []string
	for line := range strings.Lines(string(b)) {
		if strings.HasPrefix(line, "VmRSS") || strings.HasPrefix(line, "RssAnon") || strings.HasPrefix(line, "VmHWM") {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
	}
	return strings.Join(lines, ", ")
}
