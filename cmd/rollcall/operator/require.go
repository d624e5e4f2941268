package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// findService returns the named service. If the service has neither members nor overrides, the error is a
// cli.NotFoundError that suggests similar names.
func findService(ctx context.Context, c *client.Client, name string) (client.Answer[client.Service], error) {
	resp, err := c.Service(ctx, name)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound {
		return resp, err
	}
	// A service with overrides exists even without endpoints, so its name is not a typo.
	if overrides, e := c.Overrides(ctx, name); e != nil || len(overrides.Value) > 0 {
		return resp, err
	}
	services, listErr := c.Services(ctx)
	if listErr != nil {
		return resp, err
	}
	if _, listed := services.Value[name]; listed {
		return c.Service(ctx, name) // The service has appeared since the first request.
	}
	return resp, cli.NotFound(fmt.Errorf("%w: %s",
		err, suggestNames("service", name, slices.Collect(maps.Keys(services.Value)))))
}

// maxListedNames is the largest number of names that one message lists.
const maxListedNames = 5

// suggestNames returns a phrase that lists the names closest in spelling to name. kind is "service" or "endpoint". It
// sorts names in place.
func suggestNames(kind, name string, names []string) string {
	if len(names) == 0 {
		return "no " + kind + " is known"
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(spelling.Distance(name, a), spelling.Distance(name, b)), cmp.Compare(a, b))
	})
	known := "known " + kind + "s are " + cli.JoinQuoted(names[:min(len(names), maxListedNames)], ", ")
	if more := len(names) - maxListedNames; more > 0 {
		known += fmt.Sprintf(" and %d more", more)
	}
	return known
}

// requireEndpoint returns an error if host is an address or a container that has neither an endpoint nor an override in
// the service. The server would accept a mistyped one and store the override for later, while the intended endpoint kept
// receiving traffic.
func requireEndpoint(ctx context.Context, c *client.Client, service, host string) error {
	addr, err := netip.ParseAddrPort(host)
	isContainer := agentproto.IsContainerKey(host)
	if err != nil && !isContainer {
		return nil // host is a process id, which the server checks itself.
	}
	if err := requireService(ctx, c, service); err != nil {
		return err
	}
	_, err = c.Host(ctx, service, host)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound {
		return nil // Any other error is reported by the next request.
	}
	known, err := c.Service(ctx, service)
	if err != nil {
		return nil // The server cannot tell yet, or the service has no endpoints yet.
	}
	if isContainer {
		return cli.NotFound(fmt.Errorf("service %q has no container %q: rollcall hosts lists its containers and their machines",
			service, host))
	}
	if slices.ContainsFunc(known.Value.Hosts, func(h client.Host) bool { return h.Addr() == addr }) {
		return nil // The endpoint has appeared since the first request.
	}
	return cli.NotFound(fmt.Errorf("no endpoint of service %q has the address %s: %s",
		service, host, suggestEndpoints(host, known.Value.Hosts)))
}

// suggestEndpoints returns a phrase that lists the endpoint addresses closest in spelling to name.
func suggestEndpoints(name string, hosts []client.Host) string {
	var addrs []string
	for _, h := range hosts {
		addrs = append(addrs, h.Addr().String())
	}
	slices.Sort(addrs)
	return suggestNames("endpoint", name, slices.Compact(addrs))
}

// requireService returns an error if the service has neither members nor overrides. It returns nil if the server cannot
// tell yet.
func requireService(ctx context.Context, c *client.Client, service string) error {
	_, err := findService(ctx, c, service)
	if _, unknown := errors.AsType[cli.NotFoundError](err); unknown {
		return err
	}
	if p, ok := errors.AsType[*client.Problem](err); ok &&
		(p.Status == http.StatusServiceUnavailable || p.Status == http.StatusNotFound) {
		return nil // The server cannot tell yet, or the service has no endpoints yet.
	}
	return err
}

// requireEndpointOrOverride returns an error if the server knows neither an endpoint nor an override under this name,
// so that there is nothing to revoke.
func requireEndpointOrOverride(ctx context.Context, c *client.Client, service, host string) error {
	_, err := c.Host(ctx, service, host)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		return err
	}
	return nil // Any other error is reported by the next request.
}
