package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func newRollingRestart() *cobra.Command {
	var dryRun bool
	r := restarter{remote: remoteFlags{timeout: countsGracePeriod}}
	c := &cobra.Command{
		Use:   "rolling-restart UNIT...",
		Short: "Restart systemd units one at a time",
		Long: `Restarts the matching services in name order, waiting for each to start before restarting
the next. An application under rollcall run or rollcall register must also be accepted by an
EDS server within its ready-timeout. If its configuration file has "ready: serving", it
must be in service on every Envoy too.

If a restart fails or an EDS server rejects the application, the command stops so that the
remaining services keep running, and prints how to continue.

The command also stops if an application answers no requests, or if clearly more of them fail
than at the service's other endpoints, apart from its first 12s. It watches the first instance
of a service for 20s, or up to a minute if there are few requests, and the others for 5s. While
an instance looks worse, it watches for up to three minutes more. If a unit has no endpoint, or
no EDS server has counts for it, the command says so and continues.

The command does not look at other machines. Run it on one machine at a time, while another
machine serves.

UNIT may contain *, ? and [], as with systemctl. It matches running and failed units.
rollcall-eds goes first, because EDS servers must be upgraded before everything else.`,
		Example: "  rollcall rolling-restart 'rollcall@web*'\n  rollcall rolling-restart 'rollcall@*' --dry-run",
		Args:    cli.NArgs(1, -1),
		RunE: func(c *cobra.Command, patterns []string) error {
			units, err := systemd.Services(c.Context(), patterns...)
			units = serverFirst(units)
			switch {
			case err != nil:
				return fmt.Errorf("list systemd units: %w", err)
			case len(units) == 0:
				return cli.NotFound(fmt.Errorf("no running or failed service matches %s: see systemctl list-units",
					strings.Join(patterns, " ")))
			case dryRun:
				_, err := fmt.Fprintln(c.OutOrStdout(), strings.Join(units, "\n"))
				return err
			}
			return r.restartEach(c, units)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "list the units in order without restarting them")
	c.Flags().BoolVar(&r.ignoresRequests, "ignore-failing-requests", false,
		"do not watch the requests, for example while a database is down")
	r.remote.addConnectionFlags(c)
	return c
}

// serverFirst moves the EDS server's unit to the front, because a member may rely on a server of its own release.
func serverFirst(units []string) []string {
	i := slices.Index(units, "rollcall-eds.service")
	if i < 0 {
		return units
	}
	return slices.Concat(units[i:i+1], units[:i], units[i+1:])
}

// restarter holds the flags and the state of one run of rolling-restart.
type restarter struct {
	remote          remoteFlags
	ignoresRequests bool
	passed          []string // The services of which an instance has passed its watch.
}

func (r *restarter) restartEach(c *cobra.Command, units []string) error {
	ctx, out, errOut := c.Context(), c.OutOrStdout(), c.ErrOrStderr()
	for i, unit := range units {
		// If systemd does not answer, the restart fails too, and says how to continue.
		if warning, _ := systemd.RestartWarning(ctx, unit); warning != "" {
			fmt.Fprintf(errOut, "rollcall: warning: %s: %s\n", unit, client.Printable(warning))
		}
		fmt.Fprintf(out, "%d of %d: %s ", i+1, len(units), unit)
		start := time.Now()
		if err := systemd.Restart(ctx, unit); err != nil {
			fmt.Fprintln(out, "failed")
			return fmt.Errorf("%s: %w\nNot restarted: %s\nTo continue: rollcall rolling-restart %s",
				unit, err, joinOrNone(units[i+1:]), quoteUnits(units[i:]))
		}
		fmt.Fprintln(out, "started after", time.Since(start).Round(10*time.Millisecond))
		if r.ignoresRequests {
			continue
		}
		if err := r.checkRequests(c, unit); err != nil {
			return fmt.Errorf("%s: %w\nNot restarted: %s\n%s", unit, err, joinOrNone(units[i+1:]), r.adviseAfterWatch(ctx, unit, units[i+1:]))
		}
	}
	return nil
}

// adviseAfterWatch says what to do with a unit that has started, but has not passed its watch.
func (r *restarter) adviseAfterWatch(ctx context.Context, unit string, remaining []string) string {
	command := shellword.Join(append([]string{"rollcall", "rolling-restart"}, r.remote.connectionArgs...))
	if ctx.Err() != nil {
		return fmt.Sprintf("To continue: %s %s", command, quoteUnits(append([]string{unit}, remaining...)))
	}
	quoted := shellword.QuoteAlways(unit)
	advice := fmt.Sprintf("It still runs the new release. For its log, run: journalctl -u %s\n"+
		"To go back, install the previous release, and run: %s %[1]s", quoted, command)
	if len(remaining) > 0 {
		advice += fmt.Sprintf("\nIf the failures are expected, continue with: %s --ignore-failing-requests %s", command, quoteUnits(remaining))
	}
	return advice
}

func joinOrNone(units []string) string {
	if len(units) == 0 {
		return "none"
	}
	return strings.Join(units, " ")
}

// quoteUnits quotes unit names for a shell, because they may contain backslashes.
func quoteUnits(units []string) string {
	quoted := make([]string, len(units))
	for i, unit := range units {
		quoted[i] = shellword.QuoteAlways(unit)
	}
	return strings.Join(quoted, " ")
}
