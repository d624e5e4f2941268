package main

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness/netns"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

const (
	service   = "shop"
	proxyAddr = "127.0.0.1:10000"

	// Each machine is a network namespace. The proxy's machine also runs the control plane and sends the load.
	proxyMachine = 0
	numMachines  = 4
	numEndpoints = 5

	normalWork = 5 * time.Millisecond
	slowWork   = 60 * normalWork
)

// endpoint is one instance of the application. The endpoints are assigned to machines 1 to 3 in turn, so the first
// three have a machine each, and the first of five shares its machine with one other.
type endpoint struct {
	machine int
	ip      string
	port    int
	work    time.Duration
	fails   bool
	process *localfleet.Process // The application, or the wrapper that runs it.
}

func (e *endpoint) addr() string { return net.JoinHostPort(e.ip, strconv.Itoa(e.port)) }

// deployment is a running stack with its endpoints.
type deployment struct {
	stack     stack
	tools     tools
	dir       string
	network   *netns.Net
	endpoints []*endpoint
	processes []*localfleet.Process
	client    *testfleet.Client // Sends requests through the proxy.
	hosts     []string          // The hosts for which the proxy terminates TLS. Empty if it serves plain HTTP.
	trusted   *x509.CertPool    // Verifies the certificates of the hosts.

	callerTimeout time.Duration       // A request of the load that takes longer is lost.
	isReloadable  bool                // The proxy is started with whatever it needs to reload.
	proxy         *localfleet.Process // The proxy, or the wrapper that runs it.
}

// newDeployment creates the machines. The caller must call close.
func newDeployment(ctx context.Context, tools tools, s stack) (*deployment, error) {
	dir, err := os.MkdirTemp(tools.dir, s.name+"-")
	if err != nil {
		return nil, err
	}
	network, err := netns.New(ctx, numMachines)
	if err != nil {
		return nil, err
	}
	d := &deployment{stack: s, tools: tools, dir: dir, network: network}
	d.client = testfleet.NewClientVia(proxyAddr, true, network.Dialer(proxyMachine)).WithHost(service)
	for i := range numEndpoints {
		machine := 1 + i%(numMachines-1)
		d.endpoints = append(d.endpoints,
			&endpoint{machine: machine, ip: network.Addr(machine), port: 9000 + i, work: normalWork})
	}
	return d, nil
}

// hasOneCopy reports whether the stack needs the settings in onlycopy.go.
func (d *deployment) hasOneCopy() bool { return len(d.endpoints) == 1 }

// close kills every process and removes the machines.
func (d *deployment) close() error {
	for _, p := range slices.Backward(d.processes) {
		p.Kill()
	}
	d.client.Close()
	return d.network.Close()
}

// startAll starts the stack and its endpoints as a row requires, and waits until all of them answer through the proxy.
func (d *deployment) startAll(ctx context.Context, r row) error {
	d.isReloadable = r.reloads
	d.endpoints = d.endpoints[:cmp.Or(r.copies, numEndpoints)]
	d.callerTimeout = cmp.Or(r.callerTimeout, defaultCallerTimeout)
	if r.httpsHosts > 0 {
		if err := d.useHTTPS(r.httpsHosts); err != nil {
			return err
		}
	}
	if r.slowEndpoint {
		d.endpoints[0].work = slowWork
	}
	d.endpoints[0].fails = r.failingEndpoint
	if err := d.stack.driver.start(ctx, d); err != nil {
		return err
	}
	for _, e := range d.endpoints {
		if err := d.stack.driver.startEndpoint(ctx, d, e); err != nil {
			return err
		}
	}
	err := localfleet.Eventually(ctx, d.checkAllAnswer)
	if err != nil {
		for _, p := range d.processes {
			err = fmt.Errorf("%w\n%s: %s", err, p.Name, p.Tail(3))
		}
		return err
	}
	return d.awaitAllHosts(ctx)
}

func (d *deployment) checkAllAnswer(ctx context.Context) error {
	seen := make(map[string]bool)
	for range 10 * numEndpoints {
		a := d.client.Get(ctx)
		if !succeeded(a) {
			return fmt.Errorf("the proxy answers with status %d and error %v", a.Status, a.Err)
		}
		seen[a.Body] = true
	}
	if len(seen) < len(d.endpoints) {
		return fmt.Errorf("only %d of %d endpoints answer through the proxy", len(seen), len(d.endpoints))
	}
	return nil
}

// spawn starts one of the tools on a machine. Whatever it writes to its usual places ends up in d.dir.
func (d *deployment) spawn(machine int, program string, args ...string) (*localfleet.Process, error) {
	path, args := d.network.Command(machine, d.tools.paths[program], args...)
	p, err := localfleet.Start(localfleet.Command{
		Name: program,
		Path: path,
		Args: args,
		Dir:  d.dir,
		Env: []string{
			"HOME=" + d.dir, "TMPDIR=" + d.dir, "XDG_CONFIG_HOME=", "XDG_DATA_HOME=", "XDG_STATE_HOME=",
			"ROLLCALL_JOINED=none",
			"ROLLCALL_NO_SITE_CHECKS=true", // The made-up host name must not reach real DNS.
		},
		LogFile: filepath.Join(d.dir, fmt.Sprintf("%02d-%s.log", len(d.processes), program)),
	})
	if err == nil {
		d.processes = append(d.processes, p)
	}
	return p, err
}

// appArgs returns the arguments of an endpoint's application.
func appArgs(e *endpoint) []string {
	return []string{"-listen", e.addr(), "-work", e.work.String(), "-fail=" + strconv.FormatBool(e.fails)}
}

// api returns a client for an HTTP server, as seen from the proxy's machine.
func (d *deployment) api(addr string) *localfleet.API {
	return localfleet.NewAPIVia(addr, d.network.Dialer(proxyMachine))
}

// appPID returns the process ID of an endpoint's application, which differs from that of e.process under a wrapper.
func (d *deployment) appPID(ctx context.Context, e *endpoint) (int, error) {
	body, err := d.api(e.addr()).Expect(ctx, http.StatusOK, http.MethodGet, "/", "")
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(body)
}

// signalApp sends a signal to an endpoint's application, but not to its wrapper.
func (d *deployment) signalApp(ctx context.Context, e *endpoint, sig syscall.Signal) error {
	pid, err := d.appPID(ctx, e)
	if err != nil {
		return err
	}
	return syscall.Kill(pid, sig)
}

// terminate sends SIGTERM to an endpoint's process and waits until it has exited, whatever its exit code.
func terminate(ctx context.Context, e *endpoint) error {
	if err := e.process.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	select {
	case <-e.process.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("endpoint %s did not exit: %w", e.addr(), context.Cause(ctx))
	}
}
