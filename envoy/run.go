package envoy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// The defaults of RunOptions.
const (
	DefaultLogLevel    = "warning" // info has more than a hundred lines at each start
	DefaultStopTimeout = 10 * time.Second
)

// LogLevels returns what Envoy takes as its log level.
func LogLevels() []string {
	return []string{"trace", "debug", "info", "warning", "warn", "error", "critical", "off"}
}

// RunOptions configure Run.
type RunOptions struct {
	Path string // the binary, from Find

	// Exactly one of these: the YAML, or a file with it.
	Bootstrap     []byte
	BootstrapFile string

	LogLevel    string        // one of LogLevels; default DefaultLogLevel
	Stdout      io.Writer     // access log; nil discards it
	Stderr      io.Writer     // Envoy's own log; nil discards it
	StopTimeout time.Duration // between SIGTERM and SIGKILL; default DefaultStopTimeout

	// Ready is called once when Envoy accepts requests, within a minute of its start, with
	// the address of its admin interface; nil: not called.
	Ready func(admin string)
}

// Run runs Envoy until it ends or ctx does. When ctx ends, Envoy gets SIGTERM, and
// SIGKILL after StopTimeout. The error is nil if Envoy ended with code 0 or by SIGTERM; it wraps
// an *exec.ExitError if Envoy failed or had to be killed. Several Envoys may run at the same time.
func Run(ctx context.Context, o RunOptions) (err error) {
	fill(&o.LogLevel, DefaultLogLevel)
	fill(&o.StopTimeout, DefaultStopTimeout)
	if err := o.check(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rollcall-envoy-*")
	if err != nil {
		return fmt.Errorf("make a folder for envoy: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file := o.BootstrapFile
	if file == "" {
		file = filepath.Join(dir, "bootstrap.yaml") // Envoy reads the format from the suffix
		if err := os.WriteFile(file, o.Bootstrap, 0o600); err != nil {
			return fmt.Errorf("write envoy bootstrap: %w", err)
		}
	}
	return o.run(ctx, file, filepath.Join(dir, "admin"))
}

func (o RunOptions) check() error {
	switch {
	case o.Path == "":
		return opterr.Errorf("run envoy: %s is empty", opterr.Name("Path"))
	case (len(o.Bootstrap) == 0) == (o.BootstrapFile == ""):
		return opterr.Errorf("run envoy: want either %s or %s", opterr.Name("Bootstrap"), opterr.Name("BootstrapFile"))
	case !slices.Contains(LogLevels(), o.LogLevel):
		return fmt.Errorf("log level is %q: want one of %s", o.LogLevel, strings.Join(LogLevels(), ", "))
	case o.StopTimeout < 0:
		return fmt.Errorf("stop timeout is %s: want more than 0", o.StopTimeout)
	}
	return nil
}

// run starts Envoy, which writes the address of its admin interface to the file admin.
func (o RunOptions) run(ctx context.Context, file, admin string) error {
	if o.Ready != nil {
		waiting, cancel := context.WithTimeout(ctx, readyWithin)
		var asking sync.WaitGroup
		defer asking.Wait()
		defer cancel()
		asking.Go(func() { awaitReady(waiting, admin, o.Ready) })
	}
	// The death signal of sysProcAttr is tied to the thread that starts the process.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	// Hot restart would tie Envoys with the same base id together.
	cmd := exec.CommandContext(ctx, o.Path, "--config-path", file, "--admin-address-path", admin, "--log-level", o.LogLevel, "--disable-hot-restart")
	cmd.Stdout, cmd.Stderr = o.Stdout, o.Stderr
	cmd.SysProcAttr = sysProcAttr()
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = o.StopTimeout
	err := subprocess.Run(cmd)
	if cmd.ProcessState == nil {
		return fmt.Errorf("start envoy: %w", err)
	}
	return o.outcome(ctx, cmd.ProcessState, err)
}

// outcome returns the error for how Envoy ended; err is the error of Cmd.
func (o RunOptions) outcome(ctx context.Context, state *os.ProcessState, err error) error {
	status, _ := state.Sys().(syscall.WaitStatus)
	exit := &exec.ExitError{ProcessState: state}
	switch {
	case state.Success() && (err == nil || ctx.Err() != nil):
		return nil
	case state.Success():
		return fmt.Errorf("copy envoy's output: %w", err)
	case ctx.Err() == nil:
		return fmt.Errorf("envoy ended by itself: see its log above: %w", exit)
	case status.Signaled() && status.Signal() == syscall.SIGTERM:
		return nil // it was asked to stop before it had set up its handler
	case status.Signaled() && status.Signal() == syscall.SIGKILL:
		return fmt.Errorf("envoy did not stop within %s: %w", o.StopTimeout, exit)
	default:
		return fmt.Errorf("envoy failed while it stopped: %w", exit)
	}
}
