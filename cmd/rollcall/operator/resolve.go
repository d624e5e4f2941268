package operator

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// idPrefixPattern matches a prefix of a UUID.
var idPrefixPattern = regexp.MustCompile(`^[0-9a-f-]{4,35}$`)

// resolveEndpoint returns the UUID or ip:port of the endpoint that host refers to. host may be an ip:port, an IP
// address, a UUID, a UUID prefix or a container name.
func resolveEndpoint(ctx context.Context, c *client.Client, service, host string) (string, error) {
	name := strings.ToLower(host)
	if addr, err := netip.ParseAddrPort(name); err == nil {
		return addr.String(), nil
	}
	if id, err := uuid.Parse(name); err == nil && len(name) == len(id.String()) {
		return name, nil
	}
	if filter, ok := parseAddrFilter(name); ok {
		names, err := endpointsAt(ctx, c, service, filter)
		if err == nil && len(names) > 1 {
			err = cli.Usage(fmt.Errorf("%s has several endpoints of service %q: name one of %s",
				filter, service, strings.Join(names, ", ")))
		}
		if err != nil {
			return "", err
		}
		return names[0], nil
	}
	if !idPrefixPattern.MatchString(name) {
		return resolveContainer(ctx, c, service, host)
	}
	resp, err := findService(ctx, c, service)
	if err != nil {
		return "", err
	}
	ids := idsWithPrefix(name, resp.Value.Hosts)
	if len(ids) == 0 {
		// An override may outlive its process, so look among the overrides too.
		overrides, err := c.Overrides(ctx, service)
		if err != nil {
			return "", err
		}
		for _, o := range overrides.Value {
			if strings.HasPrefix(o.Host, name) && uuid.Validate(o.Host) == nil {
				ids = append(ids, o.Host)
			}
		}
	}
	switch len(ids) {
	case 0:
		// A container's name, such as db-1, can look like the prefix of a UUID.
		if addr, err := resolveContainer(ctx, c, service, host); err == nil {
			return addr, nil
		}
		return "", cli.NotFound(fmt.Errorf("no endpoint of service %q has an id that begins with %s: %s",
			service, name, suggestEndpoints(name, resp.Value.Hosts)))
	case 1:
		return ids[0], nil
	default:
		return "", cli.Usage(fmt.Errorf("%s is ambiguous: the ids of %d endpoints begin with it: %s",
			name, len(ids), strings.Join(ids[:min(len(ids), 5)], ", ")))
	}
}

// resolveContainer returns the ip:port of the container with this name, which may be followed by @MACHINE.
func resolveContainer(ctx context.Context, c *client.Client, service, name string) (string, error) {
	resp, _ := c.Service(ctx, service) // If the request fails, the name is reported as unknown.
	var addrs, keys []string
	for _, h := range resp.Value.Hosts {
		if isContainerCalled(h, name) && !slices.Contains(addrs, h.Addr().String()) {
			addrs = append(addrs, h.Addr().String())
			keys = append(keys, agentproto.ContainerKey(h.Tags.Further))
		}
	}
	slices.Sort(keys)
	switch keys = slices.Compact(keys); {
	case len(addrs) == 0:
		return "", cli.Usage(fmt.Errorf("endpoint %q is unknown: want an IP address, an ip:port, a uuid, "+
			"or at least its first 4 characters, or the name of a container (NAME@MACHINE if it has stopped)", name))
	case len(addrs) == 1:
		return addrs[0], nil
	case len(keys) == len(addrs) && keys[0] != "":
		return "", ambiguousContainerError(name, keys)
	default: // The machines do not tell the endpoints apart.
		return "", ambiguousContainerError(name, addrs)
	}
}

// idsWithPrefix returns the sorted, distinct ids of the hosts whose id starts with prefix.
func idsWithPrefix(prefix string, hosts []client.Host) []string {
	var ids []string
	for _, h := range hosts {
		if h.ID != "" && strings.HasPrefix(h.ID, prefix) {
			ids = append(ids, h.ID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
