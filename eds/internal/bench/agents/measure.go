package main

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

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
		{"a machine crashes → no EDS server serves its applications", o.crashes, func(m *machine) error {
			if err := m.crash(ctx); err != nil {
				return err
			}
			remainingEndpoints -= o.endpoints
			return cmp.Or(o.awaitEndpoint(ctx, &m.endpoints[0], false), o.awaitServedCount(ctx, remainingEndpoints))
		}},
	} {
		if c.trials <= 0 {
			continue
		}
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

func countServed(ctx context.Context, api string) (int, error) {
	served, err := sumMetric(ctx, api, `rollcall_endpoints{served="true"`)
	return int(served), err
}

// sumMetric returns the sum of a server's time series that begin with prefix.
func sumMetric(ctx context.Context, api, prefix string) (sum float64, err error) {
	body, err := get(ctx, "http://"+api+"/metrics")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(body)) {
		if series, value, _ := strings.Cut(strings.TrimSpace(line), " "); strings.HasPrefix(series, prefix) {
			n, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return 0, err
			}
			sum += n
		}
	}
	return sum, nil
}

// get returns the body of a response with the status 200.
func get(ctx context.Context, url string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", url, resp.Status)
	}
	return io.ReadAll(resp.Body)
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
