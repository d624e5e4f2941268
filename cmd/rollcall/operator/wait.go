package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
	"github.com/rollcall-fleet/rollcall/internal/util/plural"
)

// waitFlags make a command wait until every Envoy has acknowledged its change, so that a script can safely stop the
// process that it took out of service.
type waitFlags struct {
	wait        bool
	waitTimeout time.Duration // Zero means defaultWaitTimeout.
	// Extra time to wait after the ACKs, for requests in flight.
	linger     time.Duration
	waitResult *client.Waited // The outcome of waiting, or nil if the write did not wait.
	drains     []writtenDrain // These must still be active after lingering.
}

const defaultWaitTimeout = draintime.DefaultWait

func (w *waitFlags) add(c *cobra.Command) {
	fs := c.Flags()
	fs.BoolVar(&w.wait, "wait", false, "wait until every Envoy has acknowledged the change, and a drain's requests have "+
		"finished; on timeout, the exit code is 5 and the change stays active")
	fs.DurationVar(&w.waitTimeout, "wait-timeout",
		0, "how long to wait, at most 10m; implies --wait "+
			"(default 10s)")
	fs.DurationVar(&w.linger, "linger", 0, "extra time for requests in flight after --wait, which then succeeds even if some "+
		"are still open; fails if a drain ends meanwhile; implies --wait")
	for _, name := range []string{"wait-timeout", "linger"} {
		_ = c.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
	}
}

// effectiveWait returns how long the server should wait for ACKs, or zero if it should not wait.
func (w *waitFlags) effectiveWait() time.Duration {
	if !w.wait && w.waitTimeout == 0 && w.linger == 0 {
		return 0
	}
	return cmp.Or(w.waitTimeout, defaultWaitTimeout)
}

// withClient is like remoteFlags.withClient, but also validates the wait flags, and reports any replaced override and
// the outcome of waiting.
func (f *overrideFlags) withClient(
	run func(ctx context.Context, c *client.Client, out io.Writer, args []string) error,
) func(*cobra.Command, []string) error {
	return f.remoteFlags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
		switch {
		case f.waitTimeout < 0 || f.linger < 0:
			return cli.Usage(errors.New("--wait-timeout and --linger need a duration above 0, such as 5s"))
		case f.dryRun && f.effectiveWait() > 0:
			return cli.Usage(errors.New("--dry-run changes nothing, so it cannot be combined with --wait, --wait-timeout or --linger"))
		}
		err := run(ctx, c, out, args)
		if err == nil && f.replaced != nil {
			// This turns "replaces" into "replaced", and "revokes" into "revoked".
			err = f.printDone(out, strings.TrimSuffix(f.replaceVerb, "s")+"d: "+show.Override(time.Now(), f.replaced))
		}
		if err != nil || f.waitResult == nil {
			return err
		}
		if err := f.reportWait(out); err != nil {
			return err
		}
		return f.lingerAndVerify(ctx, c)
	})
}

// reportWait reports the outcome of waiting for ACKs.
func (f *overrideFlags) reportWait(out io.Writer) error {
	if f.waitResult.Expired {
		end := "the wait was over"
		if f.linger > 0 {
			end = "--linger had passed"
		}
		return cli.ExitError{Code: cli.ExitProblem, Cause: fmt.Errorf("the drain expired before %s, so it may be getting "+
			"requests again: repeat the command with a later expiry", end)}
	}
	if !f.waitResult.Acked {
		behind := cmp.Or(strings.Join(f.waitResult.Behind, "; "), "the timeout was too short to confirm it")
		return cli.ExitError{Code: cli.ExitProblem, Cause: fmt.Errorf("the change is active, but not every Envoy has "+
			"acknowledged it within %v: %s", f.effectiveWait(), client.Printable(behind))}
	}
	open := plural.Phrase(f.waitResult.InFlight, "request is", "requests are")
	if f.waitResult.InFlight > 0 && f.linger == 0 {
		return cli.ExitError{Code: cli.ExitProblem, Cause: fmt.Errorf("the drain is active, but %s still open after %v: "+
			"repeat the command with a longer --wait-timeout, or add --linger to go on in spite of WebSockets and other "+
			"requests that do not end", open, f.effectiveWait())}
	}
	text := "acknowledged by every Envoy"
	switch {
	case f.waitResult.By == 0:
		text = "nothing to wait for: no connected Envoy is affected"
	case f.waitResult.ConnectedOnly:
		text = "acknowledged by every connected Envoy"
	}
	if f.waitResult.InFlight > 0 {
		f.printWarning(fmt.Sprintf("%s still open after %v, and may outlast --linger", open, f.effectiveWait()))
	}
	return f.printDone(out, text)
}

// combineWaits returns the outcome of two writes of one command, so that the second does not hide what the first left
// unfinished. Either may be nil.
func combineWaits(first, second *client.Waited) *client.Waited {
	if first == nil || second == nil {
		return cmp.Or(first, second)
	}
	combined := *second
	if !first.Acked {
		combined = *first
	}
	combined.Expired = first.Expired || second.Expired
	combined.InFlight = first.InFlight + second.InFlight
	return &combined
}
