package operator

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// auto is the argument that revokes a setting.
const auto = "auto"

// settingNames are the field names of a service's settings in the API and in override files.
var settingNames = []string{"protocol", "lb_policy", "near", "warmup", "aperture"}

// settingCommands returns one command for each service setting.
func settingCommands() []*cobra.Command {
	return []*cobra.Command{newProtocol(), newPolicy(), newNear(), newWarmup(), newAperture()}
}

func newProtocol() *cobra.Command {
	return newSetting("protocol", []string{"h2", "http1", auto}, "Set the protocol that Envoys speak to a service",
		`Has Envoys with --dynamic speak HTTP/2 without TLS (h2) or HTTP/1.1 to all endpoints of a
service, whatever its members say. With auto, what the members say counts again.`,
		"  rollcall protocol payments h2\n  rollcall protocol payments auto")
}

func newPolicy() *cobra.Command {
	return newSetting("lb_policy", []string{"round_robin", "least_request", "random", "ring_hash", "maglev", auto}, "Set how Envoys choose among the endpoints of a service",
		`Sets the load balancing policy that Envoys with --dynamic use for a service. With auto, it
is the default again.`,
		"  rollcall lb-policy payments least_request --for 1h")
}

func newNear() *cobra.Command {
	return newSetting("near", []string{"zone", "region", "off", auto}, "Set which endpoints of a service its clients prefer",
		`Has clients that say where they run prefer the endpoints of their zone and then of their
region (zone), those of their region (region), or none (off). With auto, --near of the EDS
servers counts again.`,
		"  rollcall near payments zone\n  rollcall near payments off --for 1h --reason \"zone a is slow\"")
}

func newWarmup() *cobra.Command {
	return newSetting("warmup", []string{"DURATION", auto}, "Have new endpoints of a service come to their share of requests step by step",
		`An endpoint whose process started less than this duration ago begins with a tenth of its
weight, and comes to all of it in five steps. Where most endpoints of a service are new, all
have their weight at once. With auto, every new endpoint has.`,
		"  rollcall warmup payments 60s\n  rollcall warmup payments auto")
}

func newAperture() *cobra.Command {
	return newSetting("aperture", []string{"ENDPOINTS", "off", auto}, "Have each client use a part of a very large service",
		`Each Envoy and gRPC program has a part of the service, of so many endpoints, so that a change
concerns few of them and costs these less. Where clients are few their parts are larger, until
each endpoint has 20 of them. With off, each client has all endpoints; with auto, --aperture of
the EDS servers counts again. Clusters with health checks of Envoy's own need
ignore_health_on_host_removal, or they keep endpoints that have left their part.`,
		"  rollcall aperture payments 1000\n  rollcall aperture payments auto")
}

// newSetting returns a command that changes one setting of a service. values lists the accepted arguments. If the first
// is in capitals, such as DURATION, it is a placeholder: any value is accepted, and the EDS server validates it.
func newSetting(field string, values []string, short, long, example string) *cobra.Command {
	var flags overrideFlags
	message := strings.Join(values, "|")
	freeForm := values[0] == strings.ToUpper(values[0])
	if freeForm {
		values = values[1:]
	}
	c := &cobra.Command{
		Use:   strings.ReplaceAll(field, "_", "-") + " SERVICE " + message,
		Short: short, Long: long, Example: example,
		Args: cli.NArgs(2, 2),
		ValidArgsFunction: flags.completeWith(func(ctx context.Context, c *client.Client, args []string) []string {
			switch len(args) {
			case 0:
				return serviceNames(ctx, c)
			case 1:
				return values
			default:
				return nil
			}
		}),
		RunE: flags.withClient(func(ctx context.Context, c *client.Client, out io.Writer, args []string) error {
			change := client.Change{field: args[1]}
			if !slices.Contains(values, args[1]) && !freeForm {
				return cli.Usage(fmt.Errorf("%s is %q: want one of %s", field, args[1], strings.Join(values, ", ")))
			}
			if args[1] == auto {
				change[field] = nil
			}
			return flags.changeSetting(ctx, c, out, args[0], change)
		}),
	}
	flags.addWrite(c, true, "do not ask at a terminal before the change")
	flags.waitFlags.add(c)
	flags.addAhead(c)
	return c
}

func (d *overrideFlags) changeSetting(ctx context.Context, c *client.Client, out io.Writer, service string, change client.Change) error {
	if err := d.requireServiceUnlessAhead(ctx, c, service); err != nil {
		return err
	}
	d.alwaysPreview = true
	terms := d.requestTerms()
	terms.Ahead = d.ahead
	resp, applied, err := previewAndWrite(ctx, d, out, terms, func(t client.Terms) (client.Answer[client.Service], error) {
		return c.PatchService(ctx, service, change, t)
	})
	if err != nil {
		return explainConflict(ctx, err, func(ctx context.Context) (*client.Override, error) { return findLatestOverride(ctx, c, service) })
	}
	if !applied {
		return nil
	}
	return d.print(out, resp.JSON, func(w io.Writer, now time.Time) error {
		text := "no override of its settings"
		if resp.Value.Settings != nil {
			text = show.Override(now, resp.Value.Settings)
		}
		_, err := fmt.Fprintf(w, "%s: %s\n", service, text)
		return err
	})
}
