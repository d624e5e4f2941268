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
	terms    client.Terms
	ahead    bool // Accept a service or address that has not registered yet.
	revoking bool // The command removes a value instead of setting one.

	dryRun bool // Show what would change without changing anything.
	yes    bool // Skip the confirmation, even for a dangerous change.

	alwaysPreview   bool // Always show the preview before the write, and ask for confirmation at a terminal.
	servicesImplied bool // The user gave only an IP address, so a script needs --yes if several services are affected.

	replaceVerb string           // What the command does to another operator's override: "replaces" or "revokes".
	replaced    *client.Override // The other operator's override that the write replaced or revoked, or nil.

	waitFlags
}

func (d *overrideFlags) add(c *cobra.Command, hasDuration bool) {
	d.addWrite(c, hasDuration, "do not ask before the last endpoints of a service are taken out of service; scripts need it for that")
	d.waitFlags.add(c)
}

// addWrite adds the flags that all override commands share. hasDuration adds --for, and yesUsage is the help text of
// --yes.
func (d *overrideFlags) addWrite(c *cobra.Command, hasDuration bool, yesUsage string) {
	d.remoteFlags.add(c)
	d.addActor(c.Flags())
	fs := c.Flags()
	d.replaceVerb = "revokes"
	if hasDuration {
		d.replaceVerb = "replaces"
		fs.StringVar(&d.terms.For, "for", "", "duration, such as 90m, 12h or 7d, or forever (default forever, or the end of the override that is changed)")
	}
	fs.StringVar(&d.terms.Reason, "reason", "", "reason, for other operators and the audit")
	fs.StringVar(&d.terms.IfMatch, "if-match", "", "refuse unless this is still the ETag; auto: refuse if an override exists for the endpoint, or with a list for the service")
	fs.BoolVar(&d.dryRun, "dry-run", false, "show what would change, and change nothing")
	fs.BoolVar(&d.yes, "yes", false, yesUsage)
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
func (d *overrideFlags) requestTerms() client.Terms {
	t := d.terms
	if m := t.IfMatch; m != "" && m != "*" && !strings.HasPrefix(m, `"`) && !strings.HasPrefix(m, "W/") {
		t.IfMatch = `"` + m + `"`
	}
	return t
}

func newExclude() *cobra.Command {
	c, _ := newStateCommand(client.Exclude, "Keep an endpoint out of service", `The endpoint is not served until the override is revoked or expires. That of an ip:port outlives
a restart; one for a process, by its uuid, ends with that.`,
		`  rollcall exclude myservice 10.0.0.7:8081 --reason "wrong build"
  rollcall exclude myservice 1f0c --for 7d`)
	return c
}

func newForce() *cobra.Command {
	c, _ := newStateCommand(client.Force, "Serve an endpoint regardless of gossip and probes", `The endpoint is served even if gossip, its probes, a guard or damping would remove it.`,
		`  rollcall force myservice 10.0.0.7:8081 --for 10m --reason "its health check lies"`)
	return c
}

// newStateCommand returns the command that sets an endpoint's override to state: drain, exclude or force.
func newStateCommand(state client.State, short, long, example string) (*cobra.Command, *overrideFlags) {
	flags := &overrideFlags{}
	c := &cobra.Command{
		Use:   string(state) + " SERVICE ENDPOINT",
		Short: short, Long: long, Example: example,
		Args:              cli.NArgs(2, 2),
		ValidArgsFunction: flags.completeEndpoint(1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			return flags.overrideEndpoint(ctx, c, out, args[0], args[1], client.Change{"state": state})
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
		ValidArgsFunction: flags.completeEndpoint(1),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			change := client.Change{"load_balancing_weight": nil}
			if args[2] == "auto" {
				flags.revoking = true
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
			return flags.overrideEndpoint(ctx, c, out, args[0], args[1], change)
		}),
	}
	flags.add(c, true)
	flags.addAhead(c)
	return c
}

// overrideEndpoint applies change to an endpoint's override and prints the result. If host is a bare IP address, it
// changes all of the service's endpoints at that address.
func (d *overrideFlags) overrideEndpoint(ctx context.Context, c *client.Client, out io.Writer, service, host string, change client.Change) error {
	if p, ok := parseAddrFilter(host); ok && p.port == 0 {
		names, err := endpointsAt(ctx, c, service, p)
		if err != nil {
			return err
		}
		if len(names) > 1 {
			return d.overrideEndpoints(ctx, c, out, service, names, change)
		}
	}
	name, err := resolveEndpoint(ctx, c, service, host)
	if err != nil {
		return err
	}
	if !d.ahead {
		if err := requireEndpoint(ctx, c, service, name); err != nil {
			if _, unknown := errors.AsType[cli.NotFoundError](err); unknown && !d.revoking {
				err = fmt.Errorf("%w; with --ahead the override waits for it", err)
			}
			return err
		}
	}
	if d.revoking {
		if err := requireEndpointOrOverride(ctx, c, service, name); err != nil {
			return err
		}
	}
	resp, applied, err := d.patchEndpoint(ctx, c, out, service, name, change)
	if err != nil || !applied {
		return err
	}
	return d.printHostOverride(out, resp)
}

// patchEndpoint previews and writes a change to one endpoint's override, and reports whether it was applied.
func (d *overrideFlags) patchEndpoint(ctx context.Context, c *client.Client, out io.Writer, service, name string, change client.Change) (client.Answer[client.HostOverride], bool, error) {
	resp, applied, err := previewAndWrite(ctx, d, out, d.requestTerms(), func(t client.Terms) (client.Answer[client.HostOverride], error) {
		return c.PatchHost(ctx, service, name, change, t)
	})
	if err != nil {
		err = explainConflict(ctx, err, func(ctx context.Context) (*client.Override, error) { return findHostOverride(ctx, c, service, name) })
	}
	return resp, applied, err
}

func (d *overrideFlags) printHostOverride(out io.Writer, resp client.Answer[client.HostOverride]) error {
	return d.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
		if err := show.HostOverride(w, now, resp.Value); err != nil {
			return err
		}
		_, err := fmt.Fprintf(w, "%d of %d endpoints of the service are served\n", resp.Value.Served, resp.Value.Of)
		return err
	})
}

func findHostOverride(ctx context.Context, c *client.Client, service, host string) (*client.Override, error) {
	resp, err := c.Host(ctx, service, host)
	return resp.Value.Override, err
}

// explainConflict improves the error for a failed If-Match precondition by describing the override that another
// operator set first, which find looks up. It returns other errors unchanged.
func explainConflict(ctx context.Context, err error, find func(context.Context) (*client.Override, error)) error {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || p.Status != http.StatusPreconditionFailed {
		return err
	}
	current, findErr := find(ctx)
	if q, ok := errors.AsType[*client.Problem](findErr); ok && q.Status == http.StatusNotFound {
		findErr = nil
	}
	switch {
	case findErr != nil:
		return err
	case current == nil:
		return conflictError{"nothing was changed: the override no longer exists", err}
	default:
		return conflictError{"nothing was changed: another operator was first: " + show.Override(time.Now(), current), err}
	}
}

// conflictError replaces the message of a failed precondition with a more detailed one.
type conflictError struct {
	message string
	error
}

func (o conflictError) Error() string { return o.message }
func (o conflictError) Unwrap() error { return o.error }
