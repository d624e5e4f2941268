package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// keysTimeout limits one request about keys. Members have 5 seconds to respond, and some requests query them twice.
const keysTimeout = 20 * time.Second

type keysAnswer = client.Answer[client.Keys]

func newKeys() *cobra.Command {
	c := &cobra.Command{
		Use:   "keys",
		Short: "List and rotate the pool's encryption keys while it runs",
		Long: `Asks every member of the pool through an EDS server. To rotate: add the new key as a
second line to the --gossip-key-file of each member, which reads it again; use it; remove
the old one. A key is named by the beginning of its fingerprint, and never sent. Members
update their files when a key is used or removed. A member that does not answer, or lacks
the key, stops a rotation, unless it is named with --without: then it is locked out.`,
		Example: `  (umask 077; rollcall keygen gossip >> gossip.key)   # on each machine, the same key
  rollcall keys list
  rollcall keys use 3f2a
  rollcall keys remove 91c0`,
		Args: cli.NoArgs,
		RunE: cli.Help,
	}
	c.AddCommand(
		newKeysCommand("list", "  rollcall keys list", "Show the keys' fingerprints, and which members have and use each", cli.NoArgs,
			func(ctx context.Context, c *client.Client, _, _ []string) (keysAnswer, error) { return c.Keys(ctx) }),
		newKeysCommand("use FINGERPRINT", "  rollcall keys use 3f2a", "Make all members encrypt with a key that all have", requireFingerprintArg,
			func(ctx context.Context, c *client.Client, args, without []string) (keysAnswer, error) {
				return c.UseKey(ctx, args[0], without...)
			}),
		newKeysCommand("remove FINGERPRINT", "  rollcall keys remove 91c0", "Make all members forget a key that no member encrypts with", requireFingerprintArg,
			func(ctx context.Context, c *client.Client, args, without []string) (keysAnswer, error) {
				return c.RemoveKey(ctx, args[0], without...)
			}),
		&cobra.Command{Use: "add", Hidden: true, Example: "  rollcall keys add new.key", Short: "Removed: keys are not sent over the network", DisableFlagParsing: true, RunE: func(*cobra.Command, []string) error {
			return cli.Usage(errors.New("keys are no longer sent over the network: add the key as a line to the --gossip-key-file of each member, which reads it again, then run rollcall keys use"))
		}},
	)
	return c
}

// fingerprintPrefixPattern matches a prefix of a key's fingerprint.
var fingerprintPrefixPattern = regexp.MustCompile(`^[0-9a-fA-F]{1,16}$`)

func requireFingerprintArg(c *cobra.Command, args []string) error {
	if err := cli.NArgs(1, 1)(c, args); err != nil {
		return err
	}
	if !fingerprintPrefixPattern.MatchString(args[0]) {
		return cli.Usage(fmt.Errorf("%q is not the beginning of a fingerprint: want one that rollcall keys list shows", args[0]))
	}
	return nil
}

func newKeysCommand(use, example, short string, args cobra.PositionalArgs, call func(ctx context.Context, c *client.Client, args, without []string) (keysAnswer, error)) *cobra.Command {
	flags := remoteFlags{timeout: keysTimeout}
	var (
		without []string
		yes     bool
	)
	c := &cobra.Command{
		Use: use, Short: short, Example: example, Args: args,
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			if len(without) > 0 && !yes {
				return cli.Usage(fmt.Errorf("--without locks out %s: pass --yes to confirm", strings.Join(without, ", ")))
			}
			resp, err := call(ctx, c, args, without)
			if err != nil {
				return err
			}
			if err := flags.print(out, resp.JSON, func(w io.Writer, _ time.Time) error { return show.Keys(w, resp.Value) }); err != nil {
				return err
			}
			if n := countMembersWithProblems(resp.Value, without); n > 0 {
				return fmt.Errorf("%d of %d members have a problem with their keys", n, resp.Value.Members)
			}
			return nil
		}),
	}
	flags.add(c)
	if c.Name() != "list" {
		c.Flags().StringSliceVar(&without, "without", nil, "id of a member that may be locked out, repeated for several; never an EDS server that answers")
		c.Flags().BoolVar(&yes, "yes", false, "confirm that the members of --without are locked out")
		flags.addActor(c.Flags())
		_ = c.RegisterFlagCompletionFunc("actor", cobra.NoFileCompletions)
	}
	return c
}

// countMembersWithProblems counts the members that report a problem or did not respond, except those listed in without.
func countMembersWithProblems(k client.Keys, without []string) (n int) {
	for _, p := range k.Problems {
		if !slices.Contains(without, p.Member) {
			n++
		}
	}
	for _, id := range k.Silent {
		if !slices.Contains(without, id) {
			n++
		}
	}
	return n
}
