package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/latejoin"
)

// restartAfterLateJoin makes the long-running commands at and below c return latejoin.ErrRestart if the machine joins a
// fleet after they have started.
func restartAfterLateJoin(c *cobra.Command) {
	for _, sub := range c.Commands() {
		restartAfterLateJoin(sub)
	}
	run := c.RunE
	if run == nil || c.Annotations["service"] == "" {
		return
	}
	c.RunE = func(c *cobra.Command, args []string) error {
		if !isLongRunning(c) || MachineDir(c) == "" || MachineDir(c).Joined() {
			return run(c, args)
		}
		hasJoined := func() bool { return wouldUseSavedServers(c) }
		err := latejoin.Run(c.Context(), hasJoined, func(ctx context.Context) error {
			c.SetContext(ctx)
			return run(c, args)
		})
		if errors.Is(err, latejoin.ErrRestart) {
			flagLogger(c).Info("this machine has joined a fleet; starting again with its settings")
		}
		return err
	}
}

// wouldUseSavedServers reports whether c would take its EDS servers from the machine directory if it started now.
func wouldUseSavedServers(c *cobra.Command) bool {
	saved, err := MachineDir(c).Settings()
	if err != nil {
		return false
	}
	differs := func(name string) bool { return differsFromSaved(c.Flags().Lookup(name), saved[name]) }
	return slices.ContainsFunc(machineFlagGroups, func(group []string) bool {
		listsServers := group[0] == "join" || group[0] == "eds"
		applies := c.Flags().Lookup(group[0]) != nil && len(saved[group[0]]) > 0
		return listsServers && applies && !slices.ContainsFunc(group, differs)
	})
}

// startAgain replaces this process with a new one that has the same process ID, so it needs no service manager. It
// returns only on failure.
func startAgain(environment []string) error {
	Stderr.flush()
	path, err := os.Executable()
	if err == nil {
		err = syscall.Exec(path, os.Args, environment) // #nosec G204 G702 -- This is the process's own command line.
	}
	return fmt.Errorf("%w, but it cannot restart itself: %w", latejoin.ErrRestart, err)
}
