// Package demo implements rollcall demo. It runs an EDS server, an Envoy and three upstreams as real local processes.
// The upstreams register themselves and are then killed, overridden and drained while a client sends requests through
// Envoy.
package demo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Options configure Run. Every field except Out has a default. A default port from 8080 to 8083 is replaced if it is busy.
type Options struct {
	Once      bool                 // Run and verify every step, then return. Otherwise run until ctx is done.
	Out       io.Writer            // Receives the demo's output.
	Binary    string               // Path to rollcall. The default is the one next to this binary.
	Envoy     string               // Path to Envoy. By default rollcall searches for it.
	API       string               // Discovery transport of an Envoy with a fixed route. By default, Envoy is dynamic.
	Addresses localfleet.Addresses // Addresses of the EDS server and Envoy. The default is their usual ports.
	Upstreams []int                // Ports of the three upstreams. The default is 8081 to 8083.

	// HasOtherServer says that commands without --server would not use the default address, as on a machine that has
	// joined a fleet.
	HasOtherServer bool
}

// Run runs the demo and stops every process that it started before returning. An error identifies the step that failed.
// Unless Once is set, cancelling ctx is not an error.
func Run(ctx context.Context, o Options) error {
	if err := o.setDefaults(); err != nil {
		return err
	}
	if err := o.checkFree(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rollcall-demo-")
	if err != nil {
		return fmt.Errorf("directory for the demo's data: %w", err)
	}
	defer os.RemoveAll(dir)
	d := &demo{
		out:     o.Out,
		started: time.Now(),
		ports:   o.Upstreams,
		api:     o.API,
		service: "myservice",

		hasOtherServer: o.HasOtherServer,
	}
	d.fleet = localfleet.NewFleet(localfleet.Options{
		Binary:    o.Binary,
		Envoy:     o.Envoy,
		Dir:       dir,
		Addresses: o.Addresses,
		Service:   d.service,
	})
	defer d.fleet.Kill() // Kill anything that Stop left running.
	err = d.run(ctx, o.Once)
	if !o.Once && ctx.Err() != nil {
		err = nil // The user stopped the demo, possibly in the middle of a step.
	}
	d.logf("stopping: upstreams, Envoy, EDS server")
	if stopErr := d.fleet.Stop(); stopErr != nil {
		return errors.Join(err, fmt.Errorf("stop: %w", stopErr))
	}
	d.logf("everything has stopped")
	return err
}

func (o *Options) setDefaults() error {
	if o.Binary == "" {
		self, err := os.Executable()
		if err != nil {
			return fmt.Errorf("find the rollcall binary: %w", err)
		}
		o.Binary = filepath.Join(filepath.Dir(self), "rollcall")
		if _, err := os.Stat(o.Binary); err != nil {
			o.Binary = self // rollcall-eds contains every command.
		}
	}
	ports := portChooser{out: o.Out, nextSpare: firstSparePort}
	if o.Addresses == (localfleet.Addresses{}) {
		o.Addresses = localfleet.DefaultAddresses()
		o.Addresses.HTTP = localfleet.LoopbackAddr(ports.choose(8080, "the API and the console"))
	}
	if len(o.Upstreams) == 0 {
		for _, port := range []int{8081, 8082, 8083} {
			o.Upstreams = append(o.Upstreams, ports.choose(port, "an upstream"))
		}
	}
	if len(o.Upstreams) != 3 {
		return fmt.Errorf("the demo has %d upstreams: want 3", len(o.Upstreams))
	}
	return nil
}

// checkFree returns an error that lists every required address that is already in use.
func (o *Options) checkFree() error {
	errs := []error{o.Addresses.CheckFree()}
	for _, port := range o.Upstreams {
		if err := localfleet.CheckFree(localfleet.LoopbackAddr(port)); err != nil {
			errs = append(errs, fmt.Errorf("an upstream's port: %w", err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the demo needs these addresses: stop the processes that use them:\n%w", err)
	}
	return nil
}

// demo holds the state of one run. Only the goroutine that calls Run changes it.
type demo struct {
	out     io.Writer
	started time.Time
	fleet   *localfleet.Fleet
	service string
	api     string // Empty for a dynamic Envoy.
	ports   []int

	hasOtherServer bool // See Options.HasOtherServer.

	eds       *localfleet.Process
	upstreams []*localfleet.Upstream // Upstreams that are still running, in start order.
}

func (d *demo) run(ctx context.Context, once bool) error {
	steps := startupSteps
	if once {
		steps = append(steps[:len(steps):len(steps)], scenarioSteps...)
	}
	for _, s := range steps {
		if err := d.step(ctx, s); err != nil {
			return err
		}
	}
	if once {
		return nil
	}
	return d.runInteractive(ctx)
}

// step is one action of the demo together with its verification.
type step struct {
	name string
	run  func(*demo, context.Context) error
}

// stepTimeout limits the duration of each step.
const stepTimeout = 30 * time.Second

func (d *demo) step(ctx context.Context, s step) error {
	bounded, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	err := s.run(d, bounded)
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted at step %q", s.name)
	}
	for _, p := range d.fleet.Processes() {
		fmt.Fprintf(d.out, "--- the last lines of %s ---\n%s\n", p.Name, p.Tail(10))
	}
	return fmt.Errorf("step %q failed: %w", s.name, err)
}

// logf prints a line prefixed with the time since the demo started.
func (d *demo) logf(format string, args ...any) {
	fmt.Fprintf(d.out, "%6.2f s  %s\n", time.Since(d.started).Seconds(), fmt.Sprintf(format, args...))
}

// portOf returns the port of a valid host:port.
func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
