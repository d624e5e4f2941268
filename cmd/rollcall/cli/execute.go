package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/internal/config/opterr"
	"github.com/rollcall-fleet/rollcall/internal/latejoin"
	"github.com/rollcall-fleet/rollcall/internal/sys/subprocess"
)

// Execute runs the command given by the process's arguments, and returns the exit code. The first SIGINT or SIGTERM
// cancels the command's context, and a second one kills the process.
func Execute(root *cobra.Command) int {
	defer Stderr.flush()
	environment := os.Environ() // Commands remove variables, such as those of systemd.
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // Restore the default handling, so that a second signal kills the process.
	if os.Getpid() == 1 {        // Process 1 of a container inherits all orphans and must reap them.
		defer subprocess.Reap()()
	}
	root.SetErr(Stderr)
	err := UnknownSubcommand(root, os.Args[1:])
	if err == nil {
		err = root.ExecuteContext(opterr.ForCommand(ctx))
	}
	if errors.Is(err, latejoin.ErrRestart) {
		err = startAgain(environment)
	}
	if err == nil {
		return 0
	}
	if exit, ok := errors.AsType[ExitError](err); !ok || exit.Cause != nil {
		fmt.Fprintln(Stderr, withJournalLevel(slog.LevelError, "rollcall: "+err.Error()))
	}
	return ExitCode(err)
}
