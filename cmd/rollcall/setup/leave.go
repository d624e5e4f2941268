package setup

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/cmd/internal/provision"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
)

// announceTimeout limits how long leaving waits for an EDS server.
const announceTimeout = 3 * time.Second

func newLeave() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "leave",
		Short: "Remove this machine's fleet credentials",
		Long: `Removes the files that rollcall join wrote. If an EDS server can be reached, it records
that the machine has left. Running processes keep working until they are restarted. Any
copy of the certificate remains valid until you revoke it with rollcall machines revoke.
The command lists the systemd units and keys that remain, and how to remove them.

If an EDS server is running on this machine, the command asks for confirmation on a
terminal. In a script, it prints a warning and continues.`,
		Example: "  rollcall leave",
		Args:    cli.NoArgs,
		RunE:    func(c *cobra.Command, _ []string) error { return leave(c, yes) },
	}
	c.Flags().BoolVar(&yes, "yes", false, "skip the confirmation on the machine of a running EDS server")
	return c
}

func leave(c *cobra.Command, yes bool) error {
	dir := cli.MachineDir(c)
	message := "this machine had not joined"
	hadJoined := dir.Joined()
	if hadJoined {
		if !yes {
			if err := confirmLeavingServer(c); err != nil {
				return err
			}
		}
		if dir.IsSystem() {
			_ = systemd.Disable(c.Context(), renewTimer) // The timer may not be installed.
		}
		if dir.IsWritable() { // Otherwise the files cannot be removed, and the machine stays.
			announceLeave(c)
		}
		message = "this machine has left: its credentials were removed from " + string(dir)
	}
	if err := dir.Leave(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(c.OutOrStdout(), message)
	if dir.IsSystem() && hadJoined {
		provision.PrintLeftovers(c.Context(), c.ErrOrStderr())
	}
	return err
}

// confirmLeavingServer asks on a terminal, and warns in a script, if an EDS server is running on this machine.
func confirmLeavingServer(c *cobra.Command) error {
	server := cli.MachineDir(c).RunningServer(c.Context())
	if server == "" {
		return nil
	}
	message := "An EDS server is running on this machine, at " + server + ". It keeps running, but commands here " +
		"cannot use it until it restarts"
	if !cli.IsTerminal(c.InOrStdin()) {
		fmt.Fprintln(c.ErrOrStderr(), "rollcall: "+message)
		return nil
	}
	return cli.Confirm(c.Context(), c.InOrStdin(), c.ErrOrStderr(), message)
}

func announceLeave(c *cobra.Command) {
	ctx, cancel := context.WithTimeout(c.Context(), announceTimeout)
	defer cancel()
	if err := cli.MachineDir(c).AnnounceLeave(ctx); err != nil {
		fmt.Fprintln(c.ErrOrStderr(),
			"rollcall: no EDS server could be told, so `rollcall machines` will not show that this machine has left")
	}
}
