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
	"github.com/rollcall-fleet/rollcall/internal/util/spelling"
)

// findService returns a service. If it has neither members nor overrides, the error is a
// cli.NotFoundError that names similar services.
func findService(ctx context.Context, c *client.Client, name string) (client.Answer[client.Service], error) {
	got, err := c.Service(ctx, name)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound {
		return got, err
	}
	if decided, e := c.Overrides(ctx, name); e != nil || len(decided.Value) > 0 {
		return got, err
	}
	there, listErr := c.Services(ctx)
	if listErr != nil {
		return got, err
	}
	return got, cli.NotFound(fmt.Errorf("%w: %s", err, alike("service", name, slices.Collect(maps.Keys(there.Value)))))
}

// mostAlike is how many names an error suggests.
const mostAlike = 5

// alike describes the names most similar to name, of services or endpoints.
func alike(kind, name string, names []string) string {
	if len(names) == 0 {
		return "no " + kind + " is known"
	}
	slices.SortFunc(names, func(a, b string) int {
		return cmp.Or(cmp.Compare(spelling.Distance(name, a), spelling.Distance(name, b)), cmp.Compare(a, b))
	})
	known := "known " + kind + "s are " + cli.Quoted(names[:min(len(names), mostAlike)], ", ")
	if more := len(names) - mostAlike; more > 0 {
		known += fmt.Sprintf(" and %d more", more)
	}
	return known
}

// expected refuses an address that no endpoint of the service has, and that has no override.
// The server would accept it: the override would wait for the address, while the endpoint
// that was meant is served.
func expected(ctx context.Context, c *client.Client, service, host string) error {
	if _, err := netip.ParseAddrPort(host); err != nil {
		return nil // the server says whether it has that process
	}
	if err := misspelt(ctx, c, service); err != nil {
		return err
	}
	_, err := c.Host(ctx, service, host)
	if p, ok := errors.AsType[*client.Problem](err); !ok || p.Status != http.StatusNotFound {
		return nil // the next request fails with the reason
	}
	known, err := c.Service(ctx, service)
	if err != nil {
		return nil // the server cannot tell yet, or the service waits for its first endpoint
	}
	return cli.NotFound(fmt.Errorf("no endpoint of service %q has the address %s: %s", service, host, nearby(host, known.Value.Hosts)))
}

// nearby describes the endpoints with the addresses most similar to name.
func nearby(name string, hosts []client.Host) string {
	var addrs []string
	for _, h := range hosts {
		addrs = append(addrs, h.Addr().String())
	}
	slices.Sort(addrs)
	return alike("endpoint", name, slices.Compact(addrs))
}

// misspelt returns an error when a service is unknown: it has neither members nor
// overrides, as far as a server can say.
func misspelt(ctx context.Context, c *client.Client, service string) error {
	_, err := findService(ctx, c, service)
	if _, unknown := errors.AsType[cli.NotFoundError](err); unknown {
		return err
	}
	if p, ok := errors.AsType[*client.Problem](err); ok && (p.Status == http.StatusServiceUnavailable || p.Status == http.StatusNotFound) {
		return nil // the server cannot tell yet, or the service waits for its first endpoint
	}
	return err
}

// decided refuses to revoke an override that does not exist, for an unknown endpoint.
func decided(ctx context.Context, c *client.Client, service, host string) error {
	_, err := c.Host(ctx, service, host)
	if p, ok := errors.AsType[*client.Problem](err); ok && p.Status == http.StatusNotFound {
		return err
	}
	return nil // the next request fails with the reason
}
