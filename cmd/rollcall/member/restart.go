package member

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

func newRollingRestart() *cobra.Command {
	var dryRun bool
	c := &cobra.Command{
		Use:   "rolling-restart UNIT...",
		Short: "Restart units of systemd one after the other",
		Long: `Restarts the services that match, by name, each after the one before has started: it has
joined the pool then, or is in service, with "ready: serving" in the file of rollcall@NAME.
Stops at the first one that fails, so that the others serve, and says how to continue.
UNIT may have *, ? and [], as for systemctl, and matches units that run or have failed.`,
		Example: "  rollcall rolling-restart 'rollcall@web*'\n  rollcall rolling-restart 'rollcall@*' --dry-run",
		Args:    cli.NArgs(1, -1),
		RunE: func(c *cobra.Command, patterns []string) error {
			units, err := systemd.Services(c.Context(), patterns...)
			switch {
			case err != nil:
				return fmt.Errorf("ask systemd for its units: %w", err)
			case len(units) == 0:
				return cli.NotFound(fmt.Errorf("no service that runs or has failed matches %s: systemctl list-units shows all", strings.Join(patterns, " ")))
			case dryRun:
				_, err := fmt.Fprintln(c.OutOrStdout(), strings.Join(units, "\n"))
				return err
			}
			return restartEach(c.Context(), c.OutOrStdout(), units)
		},
	}
	c.Flags().BoolVar(&dryRun, "dry-run", false, "show the units in their order, and restart nothing")
	return c
}

func restartEach(ctx context.Context, out io.Writer, units []string) error {
	for i, unit := range units {
		fmt.Fprintf(out, "%d of %d: %s ", i+1, len(units), unit)
		start := time.Now()
		if err := systemd.Restart(ctx, unit); err != nil {
			fmt.Fprintln(out, "failed")
			return fmt.Errorf("%s: %w\nNot restarted: %s\nTo continue: rollcall rolling-restart %s",
				unit, err, joinOrNone(units[i+1:]), shellQuote(units[i:]))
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

// shellQuote quotes unit names for a shell, because they may contain backslashes.
func shellQuote(units []string) string { return "'" + strings.Join(units, "' '") + "'" }
