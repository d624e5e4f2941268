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
	DefaultLogLevel    = "warning" // At info, Envoy logs more than a hundred lines on each start.
	DefaultStopTimeout = 10 * time.Second
)

// LogLevels returns the log levels that Envoy accepts.
func LogLevels() []string {
	return []string{"trace", "debug", "info", "warning", "warn", "error", "critical", "off"}
}

// RunOptions configure Run.
type RunOptions struct {
	Path string // Path of the Envoy binary, as returned by Find.

	// Set exactly one of these: the YAML itself, or the path of a file that contains it.
	Bootstrap     []byte
	BootstrapFile string

	Args []string // Further arguments for Envoy. They must not repeat those that Run passes.

	LogLevel    string        // One of LogLevels. The default is DefaultLogLevel.
	Stdout      io.Writer     // Receives the access log. Nil discards it.
	Stderr      io.Writer     // Receives Envoy's own log. Nil discards it.
	StopTimeout time.Duration // Time between SIGTERM and SIGKILL. The default is DefaultStopTimeout.

	// DrainTimeout is how long requests in flight may take to finish before Envoy gets SIGTERM. Envoy refuses new
	// connections in the meantime. There is no drain if it is zero, or if the bootstrap has no admin interface.
	DrainTimeout time.Duration
	// SkipDrain ends the drain early when it is closed. It may be nil.
	SkipDrain <-chan struct{}

	// Started is called with Envoy's process ID once the process exists. It must not block, and it may be nil.
	Started func(pid int)
	// AdminOpened is called once, before Ready, with the admin interface's address as soon as that is open. It may be nil.
	AdminOpened func(admin string)
	// Ready is called once, with the admin interface's address, when Envoy starts accepting requests. It may be nil.
	Ready func(admin string)
}

// Run runs Envoy until it exits or ctx is done. When ctx is done, Envoy is drained for up to DrainTimeout. It then gets
// SIGTERM, and SIGKILL after StopTimeout. The error is nil if Envoy exited with code 0 or because of that SIGTERM. It
// wraps an *exec.ExitError if Envoy failed or had to be killed. Several Envoys may run at the same time.
func Run(ctx context.Context, o RunOptions) (err error) {
	setDefault(&o.LogLevel, DefaultLogLevel)
	setDefault(&o.StopTimeout, DefaultStopTimeout)
	if err := o.check(); err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "rollcall-envoy-*")
	if err != nil {
		return fmt.Errorf("create a directory for envoy: %w", err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file := o.BootstrapFile
	if file == "" {
		file = filepath.Join(dir, "bootstrap.yaml") // Envoy infers the format from the extension.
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
	case o.DrainTimeout < 0:
		return fmt.Errorf("drain timeout is %s: want 0 or more", o.DrainTimeout)
	}
	return nil
}

// run runs Envoy with the bootstrap in file. Envoy writes its admin interface's address to adminAddrFile.
func (o RunOptions) run(ctx context.Context, file, adminAddrFile string) error {
	if o.AdminOpened != nil || o.Ready != nil {
		waiting, cancel := context.WithCancel(ctx)
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { o.watchStartup(waiting, adminAddrFile) })
	}
	// The kernel sends Pdeathsig when the thread that started the child exits, so keep that thread alive.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()

	// Hot restart is disabled because it would link all Envoys that have the same base ID.
	cmd := exec.CommandContext(ctx, o.Path, "--config-path", file,
		"--admin-address-path", adminAddrFile, "--log-level", o.LogLevel, "--disable-hot-restart")
	cmd.Args = append(cmd.Args, o.Args...)
	cmd.Stdout, cmd.Stderr = o.Stdout, o.Stderr
	cmd.SysProcAttr = sysProcAttr()
	cmd.Cancel = func() error {
		if o.DrainTimeout > 0 {
			o.drain(ctx, adminAddrFile)
		}
		return cmd.Process.Signal(syscall.SIGTERM)
	}
	cmd.WaitDelay = o.StopTimeout // This delay starts when Cancel returns.
	if err := subprocess.Start(cmd); err != nil {
		return fmt.Errorf("start envoy: %w", err)
	}
	if o.Started != nil {
		o.Started(cmd.Process.Pid)
	}
	err := subprocess.Wait(cmd)
	if cmd.ProcessState == nil {
		return fmt.Errorf("wait for envoy: %w", err)
	}
	return o.exitError(ctx, cmd.ProcessState, err)
}

// exitError returns the error that describes how Envoy exited, or nil for a clean exit. err is the error from running
// the command.
func (o RunOptions) exitError(ctx context.Context, state *os.ProcessState, err error) error {
	status, _ := state.Sys().(syscall.WaitStatus)
	exit := &exec.ExitError{ProcessState: state}
	switch {
	case state.Success() && (err == nil || ctx.Err() != nil):
		return nil
	case state.Success(): // Envoy did not fail, so err must come from copying its output.
		return fmt.Errorf("copy envoy's output: %w", err)
	case ctx.Err() == nil:
		return fmt.Errorf("envoy exited unexpectedly: see its log above: %w", exit)
	case status.Signaled() && status.Signal() == syscall.SIGTERM:
		return nil // Envoy got the signal before it had installed its handler.
	case status.Signaled() && status.Signal() == syscall.SIGKILL:
		return fmt.Errorf("envoy did not stop within %s: %w", o.StopTimeout, exit)
	default:
		return fmt.Errorf("envoy failed while stopping: %w", exit)
	}
}
