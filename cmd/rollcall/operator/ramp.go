package operator

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

func newRamp() *cobra.Command {
	c := &cobra.Command{
		Use:   "ramp",
		Short: "Pause, advance or roll back a gradual rollout",
		Long: `Controls a ramp that was started with "rollcall split --ramp", on all EDS
servers. The remaining steps are timed from the moment of the change.`,
		Example: `  rollcall ramp pause payments --reason "errors in the log"
  rollcall ramp go payments
  rollcall ramp back payments`,
		Args: cli.NoArgs,
		RunE: cli.Help,
	}
	c.AddCommand(
		newRampAction("pause", "Hold the group at its current share until rollcall ramp go"),
		newRampAction("go", "Advance to the next step now and continue from there"),
		newRampAction("back", "Roll back the ramp permanently, so that the group gets no requests"),
	)
	return c
}

func newRampAction(action, short string) *cobra.Command {
	var (
		flags  remoteFlags
		reason string
	)
	c := &cobra.Command{
		Use:               action + " SERVICE",
		Short:             short,
		Example:           "  rollcall ramp " + action + " payments",
		Args:              cli.NArgs(1, 1),
		ValidArgsFunction: flags.completeService(),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			resp, err := c.SteerRamp(ctx, args[0], action, reason)
			if err != nil {
				return err
			}
			return flags.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
				_, err := fmt.Fprintf(w, "%s: %s\n", args[0], show.Ramp(now, resp.Value))
				return err
			})
		}),
	}
	flags.add(c)
	flags.addActorFlag(c.Flags())
	c.Flags().StringVar(&reason, "reason", "", "reason for the change, shown to other operators and in the audit log")
	_ = c.RegisterFlagCompletionFunc("reason", cobra.NoFileCompletions)
	return c
}

// parseRamp parses a ramp, which is a split that changes one group's share in timed steps. args holds the group, such
// as version=2, and each step looks like 5%/10m.
func parseRamp(args, steps []string) (client.Split, error) {
	tag, value, ok := strings.Cut(args[0], "=")
	if len(args) != 1 || !ok || tag == "" {
		return client.Split{}, fmt.Errorf("--ramp takes one group without a share, such as version=2: got %q",
			strings.Join(args, " "))
	}
	s := client.Split{Tag: tag, Shares: make(map[string]float64)}
	for _, text := range steps {
		share, duration, _ := strings.Cut(strings.ReplaceAll(text, " ", ""), "/")
		percent, err := strconv.ParseFloat(strings.TrimSuffix(share, "%"), 64)
		if err != nil || !(percent >= 0 && percent <= 100) {
			return s, fmt.Errorf("step %q of the ramp has no share: want SHARE/DURATION such as 5%%/10m", text)
		}
		s.Ramp = append(s.Ramp, client.Step{Share: percent, For: duration})
		s.Shares[value] = percent
		s.Rest = new(remainingPercent(percent))
	}
	return s, nil
}
