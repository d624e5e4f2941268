package member

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/run"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/sys/gctune"
	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

func newRun() *cobra.Command {
	var (
		opts    run.Options
		flags   programFlags
		address = netip.AddrFrom4([4]byte{127, 0, 0, 1})
		port    uint16
		restart string
		program []string
		manager systemdFlags
		check   bool
	)
	c := &cobra.Command{
		Use:         "run [flags] -- PROGRAM [ARGUMENT]...",
		Annotations: cli.Service,
		Short:       "Run any program as an upstream",
		Long: `Starts a program, registers it once its health check passes, and publishes its health:
two failures in a row make it unhealthy, one success makes it healthy. EDS servers ask
this process, not the program. After SIGTERM or SIGINT the program is drained before it
gets SIGTERM, so that no request is lost; a second signal ends the drain early, a third
one kills the program. SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGCONT and SIGWINCH are
passed on. The exit code is the program's. The program has to run in the foreground.

The health check is one of
  /path          GET /path on the port answers 2xx
  URL            GET of an http or https URL answers 2xx
  tcp            the port accepts connections
  grpc           grpc.health.v1 on the port reports SERVING
  exec:COMMAND   the shell command ends with code 0`,
		Example: `  rollcall run --service myservice --port 9000 --health / -- python3 -m http.server 9000
  rollcall run --service users --port 9001 --health grpc --restart on-failure -- ./users --port 9001`,
		RunE: func(c *cobra.Command, args []string) error {
			switch {
			case len(args) == 0 && len(program) == 0:
				return cli.Usage(errors.New("no program to run: want it after --"))
			case len(args) > 0 && len(program) > 0:
				return cli.Usage(errors.New("two programs to run: want one after --, or as --program"))
			}
			if err := cli.Required(c, "service", "port"); err != nil {
				return err
			}
			endpoint, stop, err := flags.endpoint(c.Context(), netip.AddrPortFrom(address, port))
			if err != nil {
				return err
			}
			defer stop()
			opts.Endpoint, opts.RestartOnFailure = endpoint, restart == restartOnFailure
			opts.Program, opts.DrainTimeout = append(program, args...), flags.drainTimeout
			opts.Program[0] = cli.Program(opts.Program[0])
			if check {
				return reportCheckResult(c, withRunFlagNames(opts.Check()))
			}
			opts.Stdin, opts.Stdout, opts.Stderr = os.Stdin, os.Stdout, os.Stderr
			opts.Manager = manager.open()
			defer opts.Manager.Close()
			gctune.CollectLate()
			return runProgram(c.Context(), opts)
		},
	}
	fs := c.Flags()
	fs.SetInterspersed(false) // Flags after the program's name belong to the program.
	fs.Uint16VarP(&port, "port", "p", 0, "port of the program")
	cli.IPVar(fs, &address, "address", "IP address of the program, to which Envoy connects")
	flags.add(fs)
	manager.add(fs)
	fs.StringArrayVar(&program, "program", nil, "the program or one argument of it, repeated, in place of what follows --; a list in the file of --config")
	cli.ShutdownTimeoutVar(fs, &opts.StopTimeout, run.DefaultStopTimeout, "time between SIGTERM and SIGKILL for the program, after the drain")
	cli.FormerVar(fs, &opts.StopTimeout, "stop-timeout", "shutdown-timeout", "former name of --shutdown-timeout")
	_ = fs.MarkDeprecated("stop-timeout", "use --shutdown-timeout")
	cli.ChoiceVar(fs, &restart, "restart", "never", "never, or on-failure: start the program again when its exit code is not 0", "never", restartOnFailure)
	cli.CheckVar(fs, &check)
	return c
}

const restartOnFailure = "on-failure"

// runProgram runs the program and handles all signals itself, because a second and a third SIGTERM each escalate the
// shutdown.
func runProgram(ctx context.Context, opts run.Options) error {
	signals := make(chan os.Signal, 8)
	// These two stop the program. The rest are forwarded to it.
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM,
		syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGALRM, syscall.SIGCONT, syscall.SIGWINCH)
	defer signal.Stop(signals)
	opts.Signals = signals
	if os.Getpid() != 1 { // Process 1 already inherits all orphans.
		defer subprocess.Adopt()()
	}
	code, err := run.Run(ctx, opts)
	if err != nil || code != 0 {
		return cli.ExitError{Code: code, Why: withRunFlagNames(err)}
	}
	return nil
}

// withRunFlagNames replaces the option names in err with the corresponding flags.
func withRunFlagNames(err error) error {
	return opterr.Rename(opterr.Rename(err, poolFlagByOption), map[string]string{"Address": "--port", "Health": "--health"})
}
