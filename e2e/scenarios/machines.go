// Package scenarios injects faults into a fleet of real processes, on loopback or in network namespaces, and reports their
// effect on Envoy. The end-to-end tests inject each fault a few times, and the benchmarks repeat it many times to
// measure it.
package scenarios

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// upstreamPort is the port of every upstream. They can share it because each host has its own IP address.
const upstreamPort = 8080

const gossipPort = 7946

// Options configures the hosts and processes of Machines.
type Options struct {
	Binary string // Path of the rollcall binary.
	Envoy  string // Path of the Envoy binary.
	Dir    string // Directory for logs and data.

	ServerFlags []string // Additional flags for the EDS server.
	MemberFlags []string // Flags for every gossip member. Defaults to --insecure.
	SpareHosts  int      // Number of extra hosts on which nothing is started.
	IPv6        bool     // Use IPv6 instead of IPv4.

	// Mixed alternates between three kinds of upstream: `rollcall upstream`, an application under `rollcall run`, and
	// an application registered by `rollcall register`.
	Mixed bool
}

// Machines is a fleet whose hosts are network namespaces. Host 0 runs an EDS server and an Envoy, and each of the
// following hosts runs one upstream.
type Machines struct {
	Net   *netns.Net
	API   *localfleet.API
	Admin *testfleet.Admin
	EDS   *localfleet.Process

	opts      Options
	processes []*localfleet.Process
	upstreams int
}

// NewMachines starts n upstreams and waits until Envoy has them all.
func NewMachines(ctx context.Context, opts Options, n int) (*Machines, error) {
	if len(opts.MemberFlags) == 0 {
		opts.MemberFlags = []string{"--insecure"}
	}
	create := netns.New
	if opts.IPv6 {
		create = netns.NewIPv6
	}
	network, err := create(ctx, n+1+opts.SpareHosts)
	if err != nil {
		return nil, err
	}
	defaults := localfleet.DefaultAddresses() // The default ports are free in a new namespace.
	m := &Machines{
		Net:       network,
		opts:      opts,
		upstreams: n,
		API:       localfleet.NewAPIVia(defaults.HTTP, network.Dialer(0)),
		Admin:     testfleet.NewAdminVia(defaults.Admin, network.Dialer(0)),
	}
	if err := m.start(ctx); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func (m *Machines) start(ctx context.Context) (err error) {
	args := []string{"eds", "--gossip", m.gossipAddr(0), "--data-dir", filepath.Join(m.opts.Dir, "data")}
	if m.EDS, err = m.startRollcall(0,
		"eds", slices.Concat(args, m.opts.MemberFlags, m.opts.ServerFlags)...); err != nil {
		return err
	}
	if err := m.EDS.Await(ctx, m.API.Ready); err != nil {
		return err
	}
	for i := range m.upstreams {
		start := func(host int) error { return m.StartUpstream(host) }
		if m.opts.Mixed {
			start = []func(int) error{start, m.startUnderRun, m.startWithRegister}[i%3]
		}
		if err := start(i + 1); err != nil {
			return err
		}
	}
	envoy, err := m.startRollcall(0,
		"envoy", "envoy", "run", "--envoy", m.opts.Envoy, "--api", "delta-ads", "--log-level", "warning")
	if err != nil {
		return err
	}
	if err := envoy.Await(ctx, m.Admin.Ready); err != nil {
		return err
	}
	return localfleet.Eventually(ctx, func(ctx context.Context) error { return m.CheckEndpointCount(ctx, m.upstreams) })
}

// StartUpstream starts an upstream on a host, without waiting for it.
func (m *Machines) StartUpstream(host int, args ...string) error {
	flags := []string{
		"upstream", "-p", strconv.Itoa(upstreamPort), "--address",
		m.Net.Addr(host), "--gossip", m.gossipAddr(host), "--join", m.gossipAddr(0),
	}
	_, err := m.startRollcall(host, upstreamName(host), slices.Concat(flags, m.opts.MemberFlags, args)...)
	return err
}

// startUnderRun starts an application under `rollcall run` on a host.
func (m *Machines) startUnderRun(host int) error {
	program, err := appCommand(m.endpointAddr(host))
	if err != nil {
		return err
	}
	flags := []string{
		"run", "--service", "myservice", "-p", strconv.Itoa(upstreamPort), "--address",
		m.Net.Addr(host), "--health", "/", "--gossip", m.gossipAddr(host), "--join", m.gossipAddr(0),
	}
	_, err = m.startRollcall(host, upstreamName(host),
		slices.Concat(flags, m.opts.MemberFlags, []string{"--"}, program)...)
	return err
}

// startWithRegister starts an application on a host, and `rollcall register` alongside it.
func (m *Machines) startWithRegister(host int) error {
	program, err := appCommand(m.endpointAddr(host))
	if err != nil {
		return err
	}
	if _, err := m.startCommand(host, "program-"+strconv.Itoa(host), program...); err != nil {
		return err
	}
	flags := []string{
		"register", "--service", "myservice", "--address", m.endpointAddr(host),
		"--health", "/", "--gossip", m.gossipAddr(host), "--join", m.gossipAddr(0),
	}
	_, err = m.startRollcall(host, upstreamName(host), slices.Concat(flags, m.opts.MemberFlags)...)
	return err
}

func (m *Machines) endpointAddr(host int) string {
	return net.JoinHostPort(m.Net.Addr(host), strconv.Itoa(upstreamPort))
}

func (m *Machines) gossipAddr(host int) string {
	return net.JoinHostPort(m.Net.Addr(host), strconv.Itoa(gossipPort))
}

// StartServer starts another EDS server on a host and waits until it is ready.
func (m *Machines) StartServer(ctx context.Context, host int) error {
	name := "eds-" + strconv.Itoa(host)
	args := []string{
		"eds", "--gossip", m.gossipAddr(host), "--join", m.gossipAddr(0), "--data-dir", filepath.Join(m.opts.Dir, name),
	}
	p, err := m.startRollcall(host, name, slices.Concat(args, m.opts.MemberFlags, m.opts.ServerFlags)...)
	if err != nil {
		return err
	}
	return p.Await(ctx, localfleet.NewAPIVia(localfleet.DefaultAddresses().HTTP, m.Net.Dialer(host)).Ready)
}

// Kill kills the upstream on a host.
func (m *Machines) Kill(host int) error {
	for _, p := range slices.Backward(m.processes) {
		if p.Name == upstreamName(host) {
			p.Kill()
			return nil
		}
	}
	return fmt.Errorf("no upstream was started on host %d", host)
}

func upstreamName(host int) string { return "upstream-" + strconv.Itoa(host) }

// startRollcall starts a rollcall command on a host.
func (m *Machines) startRollcall(host int, name string, args ...string) (*localfleet.Process, error) {
	return m.startCommand(host, name, append([]string{m.opts.Binary}, args...)...)
}

// startCommand starts an arbitrary command on a host.
func (m *Machines) startCommand(host int, name string, commandLine ...string) (*localfleet.Process, error) {
	program, args := m.Net.Command(host, commandLine[0], commandLine[1:]...)
	p, err := localfleet.Start(localfleet.Command{
		Name:    name,
		Path:    program,
		Args:    args,
		Env:     []string{"TMPDIR=" + m.opts.Dir},
		LogFile: filepath.Join(m.opts.Dir, name+".log"),
	})
	if err == nil {
		m.processes = append(m.processes, p)
	}
	return p, err
}

// Close kills all processes and removes the hosts.
func (m *Machines) Close() error {
	for _, p := range slices.Backward(m.processes) {
		p.Kill()
	}
	return m.Net.Close()
}

// Logs returns the last log lines of every process.
func (m *Machines) Logs(n int) string {
	var all strings.Builder
	for _, p := range m.processes {
		all.WriteString(fmt.Sprintf("the last lines of %s:\n%s\n", p.Name, p.Tail(n)))
	}
	return all.String()
}

// CheckEndpointCount returns an error unless Envoy has exactly n healthy endpoints.
func (m *Machines) CheckEndpointCount(ctx context.Context, n int) error {
	hosts, err := m.Admin.HealthyAddrs(ctx, localfleet.Backend)
	if err == nil && len(hosts) != n {
		err = fmt.Errorf("envoy has %d endpoints, not %d: %v", len(hosts), n, hosts)
	}
	return err
}

// AwaitEndpointCount waits until Envoy has exactly n healthy endpoints, and returns how long that took.
func (m *Machines) AwaitEndpointCount(ctx context.Context, n int) (time.Duration, error) {
	since := time.Now()
	err := localfleet.Eventually(ctx, func(ctx context.Context) error { return m.CheckEndpointCount(ctx, n) })
	return time.Since(since), err
}

// WatchLosses watches Envoy for d and returns how many endpoints it lost.
func (m *Machines) WatchLosses(ctx context.Context, d time.Duration) (int, error) {
	return watchLosses(ctx, m.Admin, m.upstreams, d)
}

// AwaitAllAlive waits until the EDS server reports all upstreams as alive.
func (m *Machines) AwaitAllAlive(ctx context.Context) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		alive, err := m.AliveCount(ctx)
		if err == nil && alive != m.upstreams {
			err = fmt.Errorf("gossip sees %d of %d", alive, m.upstreams)
		}
		return err
	})
}

// guardsResponse is the response to GET /guards.
type guardsResponse struct {
	Isolated bool
	Guards   map[string]struct{ Held int }
}

// AwaitGuarded waits until the guard keeps n endpoints in service. The guard is the EDS server's protection against
// removing most of a service's endpoints when they all time out together.
func (m *Machines) AwaitGuarded(ctx context.Context, n int) error {
	return m.awaitGuards(ctx, func(g guardsResponse) error {
		held := 0
		for _, guard := range g.Guards {
			held += guard.Held
		}
		if held != n {
			return fmt.Errorf("the guard holds %d endpoints, not %d", held, n)
		}
		return nil
	})
}

// AwaitUnguarded waits until no guard is active and Envoy has every endpoint.
func (m *Machines) AwaitUnguarded(ctx context.Context) error {
	return m.awaitGuards(ctx, func(g guardsResponse) error {
		if g.Isolated || len(g.Guards) > 0 {
			return fmt.Errorf("guards hold: %+v", g)
		}
		return m.CheckEndpointCount(ctx, m.upstreams)
	})
}

// awaitGuards polls GET /guards until check returns nil.
func (m *Machines) awaitGuards(ctx context.Context, check func(guardsResponse) error) error {
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		var g guardsResponse
		if err := m.API.Get(ctx, "/guards", &g); err != nil {
			return err
		}
		return check(g)
	})
}

// Cut disconnects the hosts from the network or, if disconnect is false, reconnects them.
func (m *Machines) Cut(ctx context.Context, disconnect bool, hosts ...int) error {
	var errs []error
	for _, i := range hosts {
		errs = append(errs, m.Net.Cut(ctx, i, disconnect))
	}
	return errors.Join(errs...)
}

// Reject adds a firewall rule that rejects the EDS server's TCP connections to every upstream. The rejectType is "tcp
// reset" or "icmp port-unreachable", or "" to remove the rule.
func (m *Machines) Reject(ctx context.Context, rejectType string) error {
	return m.Net.Reject(ctx, 0, rejectType, upstreamPort, gossipPort)
}

// Drop adds a firewall rule that drops the EDS server's packets to the upstreams' application port. To remove the rule,
// call Reject with "".
func (m *Machines) Drop(ctx context.Context) error { return m.Net.Drop(ctx, 0, upstreamPort) }

// SetPacketLoss drops the given percentage of incoming packets on the EDS server's host and every upstream's host.
func (m *Machines) SetPacketLoss(ctx context.Context, percent int) error {
	var errs []error
	for i := range m.upstreams + 1 {
		errs = append(errs, m.Net.SetPacketLoss(ctx, i, percent))
	}
	return errors.Join(errs...)
}

// AliveCount returns how many upstreams the EDS server reports as alive.
func (m *Machines) AliveCount(ctx context.Context) (int, error) {
	var pool struct {
		Members []struct{ Role, Liveness string }
	}
	if err := m.API.Get(ctx, "/members", &pool); err != nil {
		return 0, err
	}
	n := 0
	for _, member := range pool.Members {
		if member.Role == "upstream" && member.Liveness == "alive" {
			n++
		}
	}
	return n, nil
}

// DisconnectAndReconnect disconnects a host and measures how long Envoy takes to stop using it. It then reconnects the
// host and, once it is reachable, measures how long Envoy takes to use it again.
func (m *Machines) DisconnectAndReconnect(
	ctx context.Context,
	host int,
) (removalTime, recoveryTime time.Duration, err error) {
	if err := m.Cut(ctx, true, host); err != nil {
		return 0, 0, err
	}
	if removalTime, err = m.AwaitEndpointCount(ctx, m.upstreams-1); err != nil {
		return removalTime, 0, err
	}
	if err := m.Cut(ctx, false, host); err != nil {
		return removalTime, 0, err
	}
	if err := m.awaitReachable(ctx, host); err != nil {
		return removalTime, 0, err
	}
	recoveryTime, err = m.AwaitEndpointCount(ctx, m.upstreams)
	return removalTime, recoveryTime, err
}

// awaitReachable waits until the EDS server's host can connect to host. That can take two seconds after the link comes
// up, because Linux processes link state changes once a second, and takes another second to repeat an ARP request that
// was lost in the meantime.
func (m *Machines) awaitReachable(ctx context.Context, host int) error {
	dial := m.Net.Dialer(0)
	return localfleet.Eventually(ctx, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
		defer cancel()
		conn, err := dial(ctx, "tcp", m.gossipAddr(host))
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
