package member

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/agent"
	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/cmd/internal/agent/stop"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/userinput"
	"github.com/rollcall-fleet/rollcall/upstream"
)

// maxConcurrentStops is how many containers are stopped in parallel. It matches docker stop.
const maxConcurrentStops = 50

func newStop() *cobra.Command {
	var o stop.Options
	c := &cobra.Command{
		Use:   "stop CONTAINER...",
		Short: "Stop containers on this machine without losing requests",
		Long: `Asks this machine's agent to drain the container's endpoints, waits until no client has a
request in flight there, and then stops the container with your permissions, like docker
stop or podman stop. A container that rollcall does not serve is stopped immediately. If
the command fails or is interrupted, the endpoints go back into service.

If a replacement container has just started, the command first waits until it is in
service, so a script can replace containers one after another.

CONTAINER is a name or an ID prefix.

Exit codes:
  0  all containers have stopped
  4  a container was left running because its replacement is not in service yet
  5  a container was stopped with requests still in flight after --drain-timeout`,
		Example: "  rollcall stop shop-1\n  rollcall stop shop-1 && docker rm shop-1 && docker compose up --wait " +
			"--no-recreate\n  rollcall stop --timeout 60 shop-1 shop-2",
		Args: cli.NArgs(1, -1),
		ValidArgsFunction: func(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			// If the engine does not respond, offer no completions.
			names, _ := containers.Running(c.Context(), engineSocketOrDefault(o.Engine))
			return names, cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(c *cobra.Command, names []string) error {
			if o.Engine = engineSocketOrDefault(o.Engine); o.Engine == "" {
				return cli.Usage(errors.New("no container engine found: set --containers to its socket"))
			}
			var err error
			if o.Agents, err = agent.ControlSockets(); err != nil {
				return fmt.Errorf("find this machine's agents: %w", err)
			}
			return stopAll(c.Context(), o, names, c.OutOrStdout(), c.ErrOrStderr())
		},
	}
	fs := c.Flags()
	fs.StringVar(&o.Engine, "containers", "",
		"container engine socket (default: DOCKER_HOST, then Docker's socket, then Podman's)")
	cli.MarkPathFlag(fs, "containers")
	fs.DurationVar(&o.DrainTimeout, "drain-timeout", upstream.DefaultDrainTimeout,
		"maximum time to wait for requests in flight before stopping the container anyway")
	fs.VarP(secondsFlag{&o.StopTimeout}, "timeout", "t",
		"seconds between the stop signal and SIGKILL; -1 for no limit (default: the container's setting)")
	fs.Var(secondsFlag{&o.StopTimeout}, "time", "alias for --timeout")
	return c
}

// engineSocketOrDefault returns the path given with --containers, without the unix:// prefix that DOCKER_HOST uses. If
// the flag is empty, it looks for the engine's socket in the usual places.
func engineSocketOrDefault(socket string) string {
	if socket == "" {
		return containers.FindSocket()
	}
	return strings.TrimPrefix(socket, "unix://")
}

// secondsFlag is a number of seconds, as in docker stop --timeout. It also accepts a duration with a unit.
type secondsFlag struct{ v **int }

func (s secondsFlag) Type() string { return "seconds" }

func (s secondsFlag) String() string {
	if s.v == nil || *s.v == nil {
		return ""
	}
	return strconv.Itoa(**s.v)
}

func (s secondsFlag) Set(text string) error {
	n, err := strconv.Atoi(text)
	if err != nil {
		var d time.Duration
		if d, err = userinput.Duration(text); err != nil || d%time.Second != 0 {
			return errors.New("want a number of seconds, such as 30")
		}
		n = int(d / time.Second)
	}
	*s.v = &n
	return nil
}

var _ pflag.Value = secondsFlag{}

// stopAll stops the containers in parallel and prints the outcome for each.
func stopAll(ctx context.Context, o stop.Options, names []string, out, errOut io.Writer) error {
	var (
		mu        sync.Mutex // Guards failed, undrained and the two writers.
		failed    []error
		undrained []string // One message per container that was stopped before its drain finished.
		working   sync.WaitGroup
		slots     = make(chan struct{}, maxConcurrentStops)
	)
	for _, name := range names {
		slots <- struct{}{}
		working.Go(func() {
			defer func() { <-slots }()
			opts := o
			opts.OnProgress = func(message string) {
				mu.Lock()
				defer mu.Unlock()
				fmt.Fprintf(errOut, "rollcall: %s: %s\n", name, client.Printable(message))
			}
			s, err := stop.Container(ctx, opts, name)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = append(failed, stopError(name, err))
				return
			}
			fmt.Fprintf(out, "%s: %s\n", name, describeStop(s))
			if len(s.PendingClients) > 0 {
				undrained = append(undrained, fmt.Sprintf(
					"%s: stopped, although clients may still have had requests in flight after %v: %s",
					name, o.DrainTimeout, client.Printable(strings.Join(s.PendingClients, "; "))))
			}
		})
	}
	working.Wait()
	if len(undrained) == 0 {
		return errors.Join(failed...)
	}
	undrainedErr := errors.New(strings.Join(undrained, "\n"))
	if len(failed) > 0 {
		return fmt.Errorf("%w\n%v", errors.Join(failed...), undrainedErr)
	}
	return cli.ExitError{Code: cli.ExitProblem, Cause: undrainedErr}
}

func stopError(name string, err error) error {
	err = fmt.Errorf("%s: %w", name, err)
	switch {
	case errors.Is(err, stop.ErrNoSuchContainer):
		return cli.NotFound(err)
	case errors.Is(err, stop.ErrLeftRunning):
		return cli.ExitError{Code: cli.ExitConflict, Cause: err}
	default:
		return err
	}
}

func describeStop(s stop.Result) string {
	const precision = 10 * time.Millisecond
	switch {
	case !s.WasRunning:
		return "was not running"
	case !s.WasServed:
		return fmt.Sprintf("stopped after %s; rollcall does not serve it", s.TotalTime.Round(precision))
	default:
		return fmt.Sprintf("drained after %s, stopped after %s",
			s.DrainTime.Round(precision), s.TotalTime.Round(precision))
	}
}
