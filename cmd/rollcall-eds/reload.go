package main

import (
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// reloadOnSIGHUP parses the flags of the running command c again on each SIGHUP, because the --config file may have
// changed. Only the log level is applied. Other changes are logged as needing a restart. Files that flags refer to are
// reloaded elsewhere, without a signal. Call stop to remove the handler.
func reloadOnSIGHUP(c *cobra.Command, logs *cli.LogFlags) (stop func()) {
	hangups, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(hangups, syscall.SIGHUP)
	var reader sync.WaitGroup
	reader.Go(func() {
		for {
			select {
			case <-hangups:
				reloadFlags(c, logs, os.Args[1:])
			case <-done:
				return
			}
		}
	})
	return func() {
		signal.Stop(hangups)
		close(done)
		reader.Wait()
	}
}

func reloadFlags(c *cobra.Command, logs *cli.LogFlags, args []string) {
	logger := logs.Logger()
	reloaded, err := cli.Parse(newRoot(), args)
	if err != nil {
		logger.Error("could not reload the configuration", "err", err)
		return
	}
	changed := changedFlags(c.Flags(), reloaded.Flags())
	if i := slices.Index(changed, "log-level"); i >= 0 {
		// This cannot fail, because the value has already been parsed.
		_ = c.Flags().Set("log-level", reloaded.Flags().Lookup("log-level").Value.String())
		changed = slices.Delete(changed, i, i+1)
	}
	if len(changed) > 0 {
		logger.Warn("these flags have changed and need a restart", "flags", changed)
		return
	}
	logger.Info("configuration reloaded")
}

// changedFlags returns the names of the flags whose values differ.
func changedFlags(previous, current *pflag.FlagSet) (names []string) {
	current.VisitAll(func(f *pflag.Flag) {
		if old := previous.Lookup(f.Name); old != nil && old.Value.String() != f.Value.String() {
			names = append(names, f.Name)
		}
	})
	return names
}
