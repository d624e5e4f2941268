package operator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// overrideFlags holds the flags and state of a command that creates, changes or revokes an override. An override is an
// operator's instruction, such as a drain, that takes precedence over what rollcall observes.
type overrideFlags struct {
	remoteFlags
	terms client.Terms
	ahead bool // Accept a service or address that has not registered yet.
	back  bool // The command removes a value instead of setting one.

	dryRun bool // Show what would change without changing anything.
	yes    bool // Skip the confirmation, even for a dangerous change.

	announce bool // Always show the preview before the write, and ask for confirmation at a terminal.
	unnamed  bool // The user gave only an IP address, so a script needs --yes if several services are affected.

	ends     string           // What the command does to another operator's override: "replaces" or "revokes".
	replaced *client.Override // The other operator's override that the write replaced or revoked, or nil.

	waiting
}

func (d *overrideFlags) add(c *cobra.Command, lasting bool) {
	d.addWrite(c, lasting, "do not ask before the last endpoints of a service are taken out of service; scripts need it for that")
	d.waiting.add(c)
}

// addWrite adds the flags that all override commands share. hasDuration adds --for, and yesUsage is the help text of
// --yes.
func (d *overrideFlags) addWrite(c *cobra.Command, lasting bool, yes string) {
	d.remoteFlags.add(c)
	d.addActor(c.Flags())
	fs := c.Flags()
	d.ends = "revokes"
	if lasting {
		d.ends = "replaces"
		fs.StringVar(&d.terms.For, "for", "", "duration, such as 90m, 12h or 7d, or forever (default forever, or the end of the override that is changed)")
	}
	fs.StringVar(&d.terms.Reason, "reason", "", "reason, for other operators and the audit")
	fs.StringVar(&d.terms.IfMatch, "if-match", "", "refuse unless this is still the ETag; auto: refuse if an override exists for the endpoint, or with a list for the service")
	fs.BoolVar(&d.dryRun, "dry-run", false, "show what would change, and change nothing")
	fs.BoolVar(&d.yes, "yes", false, yes)
	for _, name := range []string{"for", "reason", "if-match", "actor"} {
		if fs.Lookup(name) != nil {
			_ = c.RegisterFlagCompletionFunc(name, cobra.NoFileCompletions)
		}
	}
}

func (d *overrideFlags) addAhead(c *cobra.Command) {
	c.Flags().BoolVar(&d.ahead, "ahead", false, "also for a service or an ip:port that is still unknown")
}

// requestTerms returns the terms of the write, with --if-match quoted as the If-Match header requires.
func (d *overrideFlags) condition() client.Terms {
	t := d.terms
	if m := t.IfMatch; m != "" && m != "*" && !strings.HasPrefix(m, `"`) && !strings.HasPrefix(m, "W/") {
		t.IfMatch = `"` + m + `"`
	}
	return t
}

func newExclude() *cobra.Command {
	c, _ := newState(client.Exclude, "Keep an endpoint out of service", `The endpoint is not served until the override is revoked or expires. That of an ip:port outlives
a restart; one for a process, by its uuid, ends with that.`,
		`  rollcall exclude myservice 10.0.0.7:8081 --reason "wrong build"
  rollcall exclude myservice 1f0c --for 7d`)
	return c
}

func newForce() *cobra.Command {
	c, _ := newState(client.Force, "Serve an endpoint regardless of gossip and probes", `The endpoint is served even if gossip, its probes, a guard or damping would remove it.`,
		`  rollcall force myservice 10.0.0.7:8081 --for 10m --reason "its health check lies"`)
	return c
}

// newStateCommand returns the command that sets an endpoint's override to state: drain, exclude or force.
func newState(state client.State, short, long, example string) (*cobra.Command, *overrideFlags) {
	flags := &overrideFlags{}
	c := &cobra.Command{
		Use:   string(state) + " SERVICE ENDPOINT",
		Short: short, Long: long, Example: example,
		Args:              cli.NArgs(2, 2),
		ValidArgsFunction: flags.completeHost(1),
		RunE: flags.asks(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return flags.override(ctx, c, out, args[0], args[1], client.Change{"state": state})
		}),
	}
	flags.add(c, true)
	flags.addAhead(c)
	return c, flags
}

func newWeight() *cobra.Command {
	var flags overrideFlags
	c := &cobra.Command{
		Use:   "weight SERVICE ENDPOINT N|auto",
		Short: "Change the share of requests of an endpoint",
		Long: `Sets the load balancing weight, 1 to 65535, in place of the endpoint's own. With auto
the endpoint's own weight applies again. Weights are relative to those of the other
endpoints, which rollcall hosts shows. The default is 1: among endpoints of weight 1,
one of weight 5 gets five times the requests of another.`,
		Example: `  rollcall weight myservice 127.0.0.1:8082 5 --for 30m
  rollcall weight myservice 1f0c auto`,
		Args:              cli.NArgs(3, 3),
		ValidArgsFunction: flags.completeHost(1),
		RunE: flags.asks(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			change := client.Change{"load_balancing_weight": nil}
			if args[2] == "auto" {
				flags.back = true
			} else {
				n, err := strconv.ParseUint(args[2], 10, 32)
				if err == nil {
					err = fleet.CheckWeight(uint32(n))
				}
				if err != nil {
					return cli.Usage(fmt.Errorf("weight is %q: want 1 to %d, or auto", args[2], fleet.MaxWeight))
				}
				change["load_balancing_weight"] = n
			}
			return flags.override(ctx, c, out, args[0], args[1], change)
		}),
	}
	flags.add(c, true)
	flags.addAhead(c)
	return c
}

// overrideEndpoint applies change to an endpoint's override and prints the result. If host is a bare IP address, it
// changes all of the service's endpoints at that address.
func (d *overrideFlags) override(ctx context.Context, c *client.Client, out io.Writer, service, host string, change client.Change) error {
	if p, ok := placeOf(host); ok && p.port == 0 {
		names, err := endpointsAt(ctx, c, service, p)
		if err != nil {
			return err
		}
		if len(names) > 1 {
			return d.several(ctx, c, out, service, names, change)
		}
	}
	name, err := resolve(ctx, c, service, host)
	if err != nil {
		return err
	}
	if !d.ahead {
		if err := expected(ctx, c, service, name); err != nil {
			if _, unknown := errors.AsType[cli.NotFoundError](err); unknown && !d.back {
				err = fmt.Errorf("%w; with --ahead the override waits for it", err)
			}
			return err
		}
	}
	if d.back {
		if err := decided(ctx, c, service, name); err != nil {
			return err
		}
	}
	got, made, err := d.patch(ctx, c, out, service, name, change)
	if err != nil || !made {
		return err
	}
	return d.told(out, got)
}

// patchEndpoint previews and writes a change to one endpoint's override, and reports whether it was applied.
func (d *overrideFlags) patch(ctx context.Context, c *client.Client, out io.Writer, service, name string, change client.Change) (client.Answer[client.HostOverride], bool, error) {
	got, made, err := preview(ctx, d, out, d.condition(), func(t client.Terms) (client.Answer[client.HostOverride], error) {
		return c.PatchHost(ctx, service, name, change, t)
	})
	if err != nil {
		err = first(ctx, err, func(ctx context.Context) (*client.Override, error) { return hostOverride(ctx, c, service, name) })
	}
	return got, made, err
}

func (d *overrideFlags) told(out io.Writer, got client.Answer[client.HostOverride]) error {
	return d.print(out, got.JSON, func(w io.Writer, now time.Time) error {
		if err := show.HostOverride(w, now, got.Value); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "%d of %d endpoints of the service are served\n", got.Value.Served, got.Value.Of)
		return err
	})
}

func hostOverride(ctx context.Context, c *client.Client, service, host string) (*client.Override, error) {
	got, err := c.Host(ctx, service, host)
	return got.Value.Override, err
}

// explainConflict improves the error for a failed If-Match precondition by describing the override that another
// operator set first, which find looks up. It returns other errors unchanged.
func first(ctx context.Context, err error, find func(context.Context) (*client.Override, error)) error {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || p.Status != http.StatusPreconditionFailed {
		return err
	}
	now, findErr := find(ctx)
	if q, ok := errors.AsType[*client.Problem](findErr); ok && q.Status == http.StatusNotFound {
		findErr = nil
	}
	switch {
	case findErr != nil:
		return err
	case now == nil:
		return overtaken{"nothing was changed: the override no longer exists", err}
	default:
		return overtaken{"nothing was changed: another operator was first: " + show.Override(time.Now(), now), err}
	}
}

// conflictError replaces the message of a failed precondition with a more detailed one.
type overtaken struct {
	said string
	error
}

func (o overtaken) Error() string { return o.said }
func (o overtaken) Unwrap() error { return o.error }
