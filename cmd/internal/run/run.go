// Package run registers programs that do not use rollcall themselves: it starts a program, or
// uses one that is running already, registers it once its health check passes, publishes
// its health, and drains it before it stops.
package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/localaddr"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// The defaults of Options.
const (
	DefaultHealthInterval = time.Second
	DefaultHealthTimeout  = 500 * time.Millisecond
	DefaultStartTimeout   = 30 * time.Second
	DefaultStopTimeout    = 10 * time.Second
)

// answerTimeout bounds the check whether another process already uses the address.
const answerTimeout = 2 * time.Second

// Endpoint is the endpoint to register. Address, Service.Name and Health are required.
type Endpoint struct {
	Address netip.AddrPort
	Service upstream.Service
	Health  Health // from ParseHealth

	HealthInterval time.Duration // between two checks; 0: DefaultHealthInterval for this process, the EDS servers' own for them
	HealthTimeout  time.Duration // of one check; 0: DefaultHealthTimeout, or the EDS servers' own
	StartTimeout   time.Duration // for the first check that passes; default DefaultStartTimeout

	Manager Manager

	Pool   []upstream.Option // seeds, keys and so on; not the probe, which Health defines
	Logger *slog.Logger      // nil discards

	id   uuid.UUID // of the registration; a renewed registration has another
	here bool      // the address is this machine's
}

// Options configure Run. Program is required, besides what Endpoint requires.
type Options struct {
	Endpoint

	Program               []string // a name, searched for in PATH, or a path; then the arguments
	Stdin, Stdout, Stderr *os.File // of the program; nil: /dev/null

	DrainTimeout     time.Duration // for what the program registers with Register; 0: it is not waited for
	StopTimeout      time.Duration // between SIGTERM and SIGKILL; default DefaultStopTimeout
	RestartOnFailure bool          // start the program again when its exit code is not 0

	// Signals are forwarded to the program, except SIGTERM and SIGINT: the first of these
	// stops like the end of the context, the second one ends the drain early, the third one
	// kills the program. It may be nil.
	Signals <-chan os.Signal
}

// Run runs the program until it ends and is not restarted, keeps it registered with its
// health, and returns its exit code: 128 plus the signal's number when a signal ended it.
// When ctx ends, Run drains, sends SIGTERM, and SIGKILL after StopTimeout. When it returns,
// it has left the pool, and the program's process group is empty. With an error, the exit
// code is 127 when the program does not exist, 126 when it cannot be executed, and 1
// otherwise.
// The environment of the program, and of a command that checks it, has ROLLCALL_ID, the id of
// its member, ROLLCALL_SERVICE and ROLLCALL_ADDRESS, copies of the latter two, and no other setting
// of rollcall. What the program registers with Register drains with it.
// Run does not start or restart the program while another process accepts connections at
// the address.
func Run(ctx context.Context, o Options) (exitCode int, err error) {
	if err := o.prepare(); err != nil {
		return exitFailed, err
	}
	beat, still := o.Manager.Beat()
	defer still()
	inner := listenInner(o.Logger)
	defer inner.close()
	s := &supervisor{
		beat:       beat,
		opts:       &o,
		inner:      inner,
		start:      func() (process, error) { return startProgram(&o, inner) },
		free:       o.checkAddressFree,
		membership: membership{endpoint: &o.Endpoint, register: o.register},
	}
	return s.run(ctx)
}

// Check returns what Run would refuse before it starts anything.
func (o Options) Check() error {
	if err := o.prepare(); err != nil {
		return err
	}
	return o.find()
}

// checkAddressFree returns an error when another process accepts connections at the address:
// the health check would mistake it for the program.
func (o *Options) checkAddressFree(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", o.Address.String())
	if err != nil {
		return nil
	}
	defer conn.Close()
	switch {
	case conn.LocalAddr().String() == conn.RemoteAddr().String(): // it connected to itself, since the kernel chose this port for it
		return nil
	case localaddr.Has(o.Address.Addr()):
		return opterr.Listen(opterr.Name("Address"), o.Address, syscall.EADDRINUSE)
	default:
		return o.checkPublished(ctx)
	}
}

// checkPublished is for an address of another machine, which may publish a port for the program. The
// proxy of a container engine accepts connections there before the program does.
func (o *Options) checkPublished(ctx context.Context) error {
	if o.Health.command != "" {
		return nil // it may pass without the program
	}
	rest, err := o.Health.Check(ctx)
	if rest != nil {
		rest()
	}
	if err != nil {
		return nil
	}
	return opterr.Errorf("the health check passes before the program has started, since %s is an address of another machine: set %s to a URL at which the program itself answers, such as http://127.0.0.1:8080/, or see rollcall register", o.Address, opterr.Name("Health"))
}

// prepare fills in defaults and checks o.
func (o *Options) prepare() error {
	o.StopTimeout = cmp.Or(o.StopTimeout, DefaultStopTimeout)
	switch {
	case len(o.Program) == 0 || o.Program[0] == "":
		return errors.New("no program to run")
	case o.StopTimeout < 0:
		return errors.New("the stop timeout is negative: want more than 0")
	}
	// Only this process checks the program, at its operator's interval: the program may serve
	// one connection at a time. EDS servers ask this process.
	o.Health.Probe = fleet.Probe{Kind: fleet.ProbeNone}
	return o.Endpoint.prepare()
}

func (e *Endpoint) prepare() error {
	e.id = uuid.New()
	e.Pool = append(slices.Clone(e.Pool), upstream.WithID(e.id))
	if e.Health.command != "" {
		e.Health.Check = whole(checkExec(e.Health.command, e.environment()))
	}
	e.here = localaddr.Has(e.Address.Addr())
	e.setProbeChecks()
	e.HealthInterval = cmp.Or(e.HealthInterval, DefaultHealthInterval)
	e.HealthTimeout = cmp.Or(e.HealthTimeout, DefaultHealthTimeout)
	e.StartTimeout = cmp.Or(e.StartTimeout, DefaultStartTimeout)
	e.Manager.Timeout = cmp.Or(e.Manager.Timeout, DefaultReadyTimeout)
	if e.Logger == nil {
		e.Logger = slog.New(slog.DiscardHandler)
	}
	switch {
	case e.Health.Check == nil:
		return errors.New("no health check")
	case e.HealthInterval < 0 || e.HealthTimeout < 0:
		return errors.New("the interval or the timeout of the health check is negative: want more than 0")
	case e.StartTimeout < 0:
		return errors.New("the start timeout is negative: want more than 0")
	}
	if err := upstream.CheckEndpoint(e.Address, e.Service, e.options()...); err != nil {
		return fmt.Errorf("service %q at %s: %w", e.Service.Name, e.Address, err)
	}
	return nil
}

func (e *Endpoint) options() []upstream.Option {
	return append(slices.Clone(e.Pool), e.Health.probe(), upstream.WithChecks(e.Health.Probe.Interval, e.Health.Probe.Timeout), upstream.WithLogger(e.Logger))
}

// setProbeChecks announces the operator's interval and timeout to the EDS servers that check
// the endpoint, within the bounds of the metadata.
func (e *Endpoint) setProbeChecks() {
	p := &e.Health.Probe
	if p.Kind != fleet.ProbeNone && e.HealthInterval > 0 {
		p.Interval = min(max(e.HealthInterval, fleet.MinInterval), fleet.MaxCheck).Truncate(time.Millisecond)
	}
	if p.Kind != fleet.ProbeNone && e.HealthTimeout > 0 {
		p.Timeout = min(max(e.HealthTimeout, time.Millisecond), fleet.MaxCheck).Truncate(time.Millisecond)
	}
}

func (e *Endpoint) register(ctx context.Context) (registration, error) {
	reg, err := upstream.RegisterEndpoint(ctx, e.Address, e.Service, e.options()...)
	if err != nil {
		return nil, err // nil here is a nil interface; reg would be a non-nil one
	}
	return reg, nil
}
