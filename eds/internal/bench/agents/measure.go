package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// measureIdle prints the CPU and memory use of the servers while nothing changes.
func (o options) measureIdle(ctx context.Context, serverPIDs []int, received *atomic.Int64) error {
	// Wait until the clients have received everything, which is when their count of responses stops growing. If there
	// are any clients, a count of zero means that they have not started yet.
	for last := int64(0); (last == 0 && o.clients > 0) || last != received.Load(); {
		last = received.Load()
		if err := backoff.Sleep(ctx, 10*time.Second); err != nil {
			return err
		}
	}
	fmt.Println("at rest:")
	used := make([]time.Duration, len(serverPIDs))
	// Read each server's CPU time twice, idleDuration apart. After the first pass, used holds the first reading,
	// because it starts at zero. The second pass subtracts that, which leaves the CPU time used in between.
	for _, wait := range []time.Duration{0, o.idleDuration} {
		if err := backoff.Sleep(ctx, wait); err != nil {
			return err
		}
		for i, pid := range serverPIDs {
			cpuSoFar, err := cpuTime(pid)
			if err != nil {
				return err
			}
			used[i] = cpuSoFar - used[i]
		}
	}
	for i, pid := range serverPIDs {
		fmt.Printf("  server %d: %.2f of a core, %s\n",
			i+1, used[i].Seconds()/o.idleDuration.Seconds(), memorySummary(pid))
	}
	return nil
}

// measureChanges prints how long each kind of change takes to reach all EDS servers. The output calls the process
// behind an endpoint a program.
func (o options) measureChanges(ctx context.Context, machines []*machine) error {
	remainingEndpoints := o.machines * o.endpoints
	for _, c := range []struct {
		what   string
		trials int
		do     func(m *machine) error
	}{
		{"an application exits → no EDS server serves it", 10, func(m *machine) error {
			return o.changeState(ctx, m, agentproto.Exited, false)
		}},
		{"an application starts → all EDS servers serve it", 10, func(m *machine) error {
			return o.changeState(ctx, m, agentproto.Running, true)
		}},
		{"a machine crashes → no EDS server serves its applications", 3, func(m *machine) error {
			if err := m.crash(ctx); err != nil {
				return err
			}
			remainingEndpoints -= o.endpoints
			return cmp.Or(o.awaitEndpoint(ctx, &m.endpoints[0], false), o.awaitServedCount(ctx, remainingEndpoints))
		}},
	} {
		var took []time.Duration
		// Each trial uses another machine. Use at most a quarter of them, so that most of the fleet stays up.
		for _, m := range machines[:max(1, min(c.trials, len(machines)/4))] {
			began := time.Now()
			if err := c.do(m); err != nil {
				return err
			}
			took = append(took, time.Since(began).Round(time.Millisecond))
			// Pause between crashes. EDS servers only use their fast detection of a vanished host if no other endpoint
			// has timed out recently.
			if m.crashed.Load() {
				time.Sleep(5 * time.Second)
			}
		}
		slices.Sort(took)
		fmt.Printf("%s: %s (median), %s (longest)\n", c.what, took[len(took)/2], took[len(took)-1])
	}
	return nil
}

// changeState reports a new state for the machine's first endpoint, and waits until all servers have applied it.
func (o options) changeState(ctx context.Context, m *machine, state agentproto.State, wantServed bool) error {
	if err := m.reportState(0, state); err != nil {
		return err
	}
	return o.awaitEndpoint(ctx, &m.endpoints[0], wantServed)
}

// awaitEndpoint waits until all EDS servers serve the endpoint or, if wantServed is false, until none does.
func (o options) awaitEndpoint(ctx context.Context, m *fleet.Member, wantServed bool) error {
	return o.awaitAllServers(func(api string) (bool, error) {
		served, err := isServed(ctx, api, m)
		return served == wantServed, err
	})
}

// awaitServedCount waits until the number of served endpoints equals want on all EDS servers. It compares the total,
// because querying each endpoint of a machine would take longer than the change being measured.
func (o options) awaitServedCount(ctx context.Context, want int) error {
	return o.awaitAllServers(func(api string) (bool, error) {
		served, err := countServed(ctx, api)
		return served == want, err
	})
}

func (o options) awaitAllServers(isDone func(api string) (bool, error)) error {
	for i := 0; i < o.servers; {
		switch ok, err := isDone(serverAddr(i, apiPort)); {
		case err != nil:
			return err
		case ok:
			i++
		default:
			time.Sleep(10 * time.Millisecond)
		}
	}
	return nil
}

func countServed(ctx context.Context, api string) (served int, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+api+"/metrics", nil)
	if err != nil {
		return 0, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	lines := bufio.NewScanner(resp.Body)
	for lines.Scan() {
		if series, value, _ := strings.Cut(lines.Text(),
			" "); strings.HasPrefix(series, `rollcall_endpoints{served="true"`) {
			n, err := strconv.Atoi(value)
			if err != nil {
				return 0, err
			}
			served += n
		}
	}
	return served, lines.Err()
}

func isServed(ctx context.Context, api string, m *fleet.Member) (bool, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet,
		fmt.Sprintf("http://%s/edsservice/%s/hosts/%s", api, m.Service, m.Endpoint.Addr), nil)
	if err != nil {
		return false, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNotFound {
		return false, fmt.Errorf("GET %s: %s", r.URL, resp.Status)
	}
	var host struct {
		Endpoint struct {
			Served bool `json:"served"`
		} `json:"endpoint"`
	}
	err = json.NewDecoder(resp.Body).Decode(&host)
	return host.Endpoint.Served, err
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
		if strings.HasPrefix(line, "VmRSS") || strings.HasPrefix(line, "RssFile") || strings.HasPrefix(line, "VmHWM") {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
	}
	return strings.Join(lines, ", ")
}
