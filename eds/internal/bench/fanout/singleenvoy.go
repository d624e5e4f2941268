package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/envoy"
)

const (
	// Target for Envoy's CPU time in a large service with lean endpoints, which omit metadata, relative to its CPU time
	// with full metadata.
	maxLeanCPURatio     = 0.3
	maxApertureCPURatio = 0.05 // The same target when Envoy receives only 10% of the endpoints.
	joinCount           = 50   // Number of endpoints added, one by one, to a service of 2,000.
	joinInterval        = 60 * time.Millisecond
)

// changeCost is the cost of delivering one change to one Envoy.
type changeCost struct {
	bytes           int
	ackLatency, cpu time.Duration // Time until the change is acknowledged, and Envoy's CPU time.
	serverCPU       time.Duration
	peak            int // Peak memory of the server, in bytes.
}

// envoySetup describes the server and the options with which an Envoy receives a service.
type envoySetup struct {
	name, kind string
	lean       bool
	// Number of simulated clients. A client's subset of the endpoints (its aperture) is small only when there are many
	// clients.
	extraClients int
}

// measureOneEnvoy measures what changing one endpoint costs a real Envoy, which has to parse all endpoints of the
// service again.
func measureOneEnvoy(ctx context.Context, b *bench, w io.Writer) error {
	setups := []envoySetup{
		{name: "rollcall", kind: "rollcall"},
		{name: "rollcall, lean", kind: "rollcall", lean: true},
		{
			name:         "lean, a tenth",
			kind:         "tenth",
			lean:         true,
			extraClients: scaled(b, 1_000) - 1,
		},
	}
	fmt.Fprintf(w, "\n1 Envoy, an endpoint joins its service\n")
	for _, endpoints := range []int{100, 1_000, 10_000} {
		var costs []changeCost
		for _, setup := range setups {
			r, err := b.measureJoins(ctx, setup, scaled(b, endpoints))
			if err != nil {
				return fmt.Errorf("%s: %w", setup.name, err)
			}
			costs = append(costs, r)
			fmt.Fprintf(w, "  %6d endpoints, %-14s  %5d KB, acknowledged after %.1f ms, Envoy's CPU %.1f ms\n",
				endpoints, setup.name, r.bytes>>10, millis(r.ackLatency), millis(r.cpu))
			if setup.extraClients > 0 {
				fmt.Fprintf(w, "    with %d other clients, until they have acknowledged too; "+
					"the server's CPU %.1f ms, its memory %d MB\n", setup.extraClients, millis(r.serverCPU), r.peak>>20)
			}
		}
		// The targets compare the last two setups with plain rollcall, which is costs[0].
		if endpoints == 10_000 {
			printVerdict(w, "Envoy's CPU time with lean metadata relative to all metadata, at most",
				maxLeanCPURatio, float64(costs[1].cpu) <= maxLeanCPURatio*float64(costs[0].cpu))
			printVerdict(w, "Envoy's CPU time with 10% of the endpoints relative to all, at most", maxApertureCPURatio,
				float64(costs[2].cpu) <= maxApertureCPURatio*float64(costs[0].cpu))
		}
	}
	return b.measureRapidJoins(ctx, w)
}

// measureJoins adds endpoints one at a time. It returns the median latency, and Envoy's mean CPU time per change after
// subtracting its idle CPU use.
func (b *bench) measureJoins(ctx context.Context, s envoySetup, endpoints int) (r changeCost, err error) {
	trials := max(scaled(b, 10), 2)
	return r, b.withEnvoy(ctx, s, endpoints, func(c *serverProcess, e *envoyProcess) error {
		idle, err := e.cpuDuring(func() error {
			for range trials {
				b.waitUntilIdle()
			}
			return nil
		})
		if err != nil {
			return err
		}
		var latencies []time.Duration
		before, err := e.bytesReceived()
		if err != nil {
			return err
		}
		began, err := c.send(command{Do: doStats})
		if err != nil {
			return err
		}
		cpu, err := e.cpuDuring(func() error {
			for range trials {
				took, err := c.timeAddEndpoint(1 + s.extraClients)
				if err != nil {
					return err
				}
				latencies = append(latencies, took)
				b.waitUntilIdle()
			}
			return nil
		})
		if err != nil {
			return err
		}
		ended, err := c.send(command{Do: doStats})
		if err != nil {
			return err
		}
		after, err := e.bytesReceived()
		r = changeCost{
			bytes:      (after - before) / trials,
			ackLatency: percentile(latencies, 50),
			cpu:        (cpu - idle) / time.Duration(trials),
			serverCPU:  (ended.CPUBefore - began.CPU) / time.Duration(trials),
			peak:       ended.Peak,
		}
		return err
	})
}

// measureRapidJoins adds endpoints to a large service faster than Envoy can process the updates.
func (b *bench) measureRapidJoins(ctx context.Context, w io.Writer) error {
	return b.withEnvoy(ctx, envoySetup{kind: "rollcall"},
		scaled(b, 2_000), func(c *serverProcess, e *envoyProcess) error {
			before, err := e.stat("cluster.service_backend.update_success")
			if err != nil {
				return err
			}
			cpu, err := e.cpuDuring(func() error {
				for range scaled(b, joinCount) {
					if _, err := c.send(command{Do: doAddEndpoint}); err != nil {
						return err
					}
					time.Sleep(joinInterval)
				}
				return awaitAcks(c, 1)
			})
			if err != nil {
				return err
			}
			after, err := e.stat("cluster.service_backend.update_success")
			fmt.Fprintf(w, "  %d endpoints join 2,000, one every %s: Envoy receives %d messages, its CPU %.0f ms\n",
				joinCount, joinInterval, after-before, millis(cpu))
			return err
		})
}

// timeAddEndpoint adds an endpoint and returns the time until the given number of clients have acknowledged it.
func (c *serverProcess) timeAddEndpoint(clients int) (time.Duration, error) {
	a, err := c.send(command{Do: doAddEndpoint})
	if err != nil {
		return 0, err
	}
	acked, err := c.send(command{Do: doAcked, Clients: clients})
	return acked.Acked.Sub(a.At), err
}

// envoyProcess is a running Envoy.
type envoyProcess struct {
	pid   int
	admin string
}

// withEnvoy calls do while an Envoy is subscribed to a service with the given number of endpoints.
func (b *bench) withEnvoy(
	ctx context.Context,
	s envoySetup,
	endpoints int,
	do func(*serverProcess, *envoyProcess) error,
) error {
	path, err := envoy.Find("")
	if err != nil {
		return err
	}
	c, err := b.startServer(s.kind)
	if err != nil {
		return err
	}
	defer c.stop()
	if _, err := c.send(command{Do: doLoad, Load: dataSize{1, endpoints}}); err != nil {
		return err
	}
	others, err := connect(ctx, c.hello.GRPC, fanOut{dataSize: dataSize{1, endpoints}, clients: s.extraClients})
	if err != nil {
		return err
	}
	defer others.close()
	anyPort := netip.MustParseAddrPort("127.0.0.1:0")
	bootstrap, err := envoy.Bootstrap(envoy.Options{
		API:           envoy.GRPC,
		EDS:           []string{c.hello.GRPC},
		Services:      []string{serviceName(0)},
		Listener:      anyPort,
		Admin:         anyPort,
		LeanEndpoints: s.lean,
	})
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "fanout-*")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	adminAddrFile := filepath.Join(dir, "admin")
	cmd := exec.CommandContext(ctx, path, "--config-yaml", string(bootstrap),
		"--log-level", "error", "--use-dynamic-base-id", "--admin-address-path", adminAddrFile)
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait() // The error only reports the kill.
	}()
	if err := awaitAcks(c, 1+s.extraClients); err != nil {
		return err
	}
	adminAddr, err := os.ReadFile(adminAddrFile)
	if err != nil {
		return err
	}
	b.waitUntilIdle()
	return do(c, &envoyProcess{cmd.Process.Pid, string(adminAddr)})
}

// cpuDuring returns the CPU time that Envoy uses while do runs.
func (e *envoyProcess) cpuDuring(do func() error) (time.Duration, error) {
	before, err := processCPUTime(e.pid)
	if err != nil {
		return 0, err
	}
	if err := do(); err != nil {
		return 0, err
	}
	after, err := processCPUTime(e.pid)
	return after - before, err
}

// processCPUTime adds up the CPU time of a process's threads. It reads schedstat, because proc_pid_stat(5) has a
// resolution of only 10 ms.
func processCPUTime(pid int) (used time.Duration, err error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	for _, thread := range threads {
		b, readErr := os.ReadFile(thread)
		ran, _, _ := strings.Cut(string(b), " ")
		ns, parseErr := strconv.Atoi(ran)
		used, err = used+time.Duration(ns), errors.Join(err, readErr, parseErr)
	}
	return used, err
}

// bytesReceived returns how many bytes Envoy has received from the xDS server.
func (e *envoyProcess) bytesReceived() (int, error) {
	return e.stat("cluster.xds_cluster.upstream_cx_rx_bytes_total")
}

func (e *envoyProcess) stat(name string) (int, error) {
	resp, err := http.Get("http://" + e.admin + "/stats?filter=^" + regexp.QuoteMeta(name) + "$")
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err
	}
	_, value, _ := strings.Cut(strings.TrimSpace(string(b)), ": ")
	return strconv.Atoi(value)
}
