package operator

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/internal/show"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
)

// completionTimeout limits how long shell completion waits for an EDS server.
const completionTimeout = time.Second

type completionFunc = func(c *cobra.Command, args []string, toComplete string) ([]string, cobra.ShellCompDirective)

// completeWith returns a completion function that offers the results of find, or nothing if no EDS server responds.
func (r *remoteFlags) completeWith(
	find func(ctx context.Context, c *client.Client, args []string) []string,
) completionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if cli.FromEnvironment(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		cli.FromMachine(cmd)
		c, err := r.connect(completionTimeout)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		return find(ctx, c, args), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeService completes the first argument with service names.
func (r *remoteFlags) completeService() completionFunc {
	return r.completeWith(func(ctx context.Context, c *client.Client, args []string) []string {
		if len(args) > 0 {
			return nil
		}
		return serviceNames(ctx, c)
	})
}

// completeEndpoint completes the first argument with service names, and the next maxEndpoints arguments with the
// endpoints of that service.
func (r *remoteFlags) completeEndpoint(maxEndpoints int) completionFunc {
	return r.completeWith(func(ctx context.Context, c *client.Client, args []string) []string {
		switch {
		case len(args) == 0:
			return serviceNames(ctx, c)
		case len(args) > maxEndpoints:
			return nil
		}
		resp, err := c.Service(ctx, args[0])
		if err != nil {
			return nil
		}
		var hosts []string
		for _, h := range resp.Value.Hosts {
			state, _ := show.DisplayStatus(h)
			hosts = append(hosts, cobra.CompletionWithDesc(h.Addr().String(), state))
			if h.ID != "" {
				hosts = append(hosts, cobra.CompletionWithDesc(h.ID, h.Addr().String()+" "+state))
			}
		}
		return hosts
	})
}

func serviceNames(ctx context.Context, c *client.Client) []string {
	resp, err := c.Services(ctx)
	if err != nil {
		return nil
	}
	return slices.Sorted(maps.Keys(resp.Value))
}
