// Package demo shows rollcall with real processes on this machine: an EDS server, an Envoy and
// three upstreams, which register themselves, are killed, overridden and drained, while a client
// sends requests through Envoy.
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

// Options configure Run. Zero fields have defaults, except Out.
type Options struct {
	Once      bool                 // go through all steps, check each, and return; else run until ctx ends
	Out       io.Writer            // of the demo
	Binary    string               // of rollcall; default the one beside this program
	Envoy     string               // the Envoy binary; by default rollcall looks for it
	API       string               // Envoy's transport; grpc by default
	Addresses localfleet.Addresses // of the EDS server and of Envoy; the well-known ones by default
	Upstreams []int                // the ports of three upstreams; 8081 to 8083 by default
}

// Run runs the demo, and stops all processes that it started before it returns. It returns an error
// that names the step that failed, or nil. Without Once the end of ctx is no error.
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
	d := &demo{out: o.Out, begun: time.Now(), ports: o.Upstreams, api: o.API, service: "myservice"}
	d.fleet = localfleet.NewFleet(localfleet.Options{
		Binary: o.Binary, Envoy: o.Envoy, Dir: dir, Addresses: o.Addresses, Service: d.service,
	})
	defer d.fleet.Kill() // what Stop has left
	err = d.run(ctx, o.Once)
	if !o.Once && ctx.Err() != nil {
		err = nil // the user has stopped it, perhaps during a step
	}
	d.say("stopping: upstreams, Envoy, EDS server")
	if stopErr := d.fleet.Stop(); stopErr != nil {
		return errors.Join(err, fmt.Errorf("stop: %w", stopErr))
	}
	d.say("everything has stopped")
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
			o.Binary = self // rollcall-eds has all commands
		}
	}
	if o.API == "" {
		o.API = "grpc"
	}
	if o.Addresses == (localfleet.Addresses{}) {
		o.Addresses = localfleet.WellKnown()
	}
	if len(o.Upstreams) == 0 {
		o.Upstreams = []int{8081, 8082, 8083}
	}
	if len(o.Upstreams) != 3 {
		return fmt.Errorf("the demo has %d upstreams: want 3", len(o.Upstreams))
	}
	return nil
}

// checkFree returns an error that names every address in use, before any process is started.
func (o *Options) checkFree() error {
	errs := []error{o.Addresses.CheckFree()}
	for _, port := range o.Upstreams {
		if err := localfleet.CheckFree(localfleet.Local(port)); err != nil {
			errs = append(errs, fmt.Errorf("an upstream's port: %w", err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the demo needs these addresses: stop the processes that use them:\n%w", err)
	}
	return nil
}

// demo is one run of the demo. Only the goroutine of Run uses it.
type demo struct {
	out     io.Writer
	begun   time.Time
	fleet   *localfleet.Fleet
	service string
	api     string
	ports   []int

	eds       *localfleet.Process
	upstreams []*localfleet.Upstream // those that still run, in the order they were started
}

func (d *demo) run(ctx context.Context, once bool) error {
	steps := opening
	if once {
		steps = append(steps[:len(steps):len(steps)], story...)
	}
	for _, s := range steps {
		if err := d.step(ctx, s); err != nil {
			return err
		}
	}
	if once {
		return nil
	}
	return d.stayUp(ctx)
}

// step is one action of the demo, with its check.
type step struct {
	name string
	run  func(*demo, context.Context) error
}

// stepTimeout bounds one step.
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

// say prints a line with the time since the demo began.
func (d *demo) say(format string, args ...any) {
	fmt.Fprintf(d.out, "%6.2f s  %s\n", time.Since(d.begun).Seconds(), fmt.Sprintf(format, args...))
}

// portOf returns the port of a valid host:port.
func portOf(addr string) string {
	_, port, _ := net.SplitHostPort(addr)
	return port
}
