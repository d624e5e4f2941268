package member

import (
	"context"
	"fmt"
	"io"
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
	c := &cobra.Command{
		Use:   "rolling-restart UNIT...",
		Short: "Restart systemd units one at a time",
		Long: `Restarts the matching services in name order, waiting for each to start before restarting
the next. An application under rollcall run or rollcall register must also be accepted by an
EDS server within its ready-timeout. If its configuration file has "ready: serving", it
must be in service on every Envoy too.

If a restart fails or an EDS server rejects the application, the command stops so that the
remaining services keep running, and prints how to continue.

The command checks only the application's health, and not its requests, so it also spreads a
release that passes its check but fails every request. To have such a release rolled back,
use a ramp instead (see "rollcall split --help").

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
			return restartEach(c.Context(), c.OutOrStdout(), c.ErrOrStderr(), units)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "list the units in order without restarting them")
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

func restartEach(ctx context.Context, out, errOut io.Writer, units []string) error {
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
	}
	return nil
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
