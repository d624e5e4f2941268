package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/cmd/rollcall/cli"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// resolveOverrideTarget is like resolveEndpoint, but returns NAME@MACHINE if host names a container, so that the override
// stays with the container when its port changes.
func (f *overrideFlags) resolveOverrideTarget(ctx context.Context, c *client.Client, service, host string) (string, error) {
	endpoint, endpointErr := resolveEndpoint(ctx, c, service, host)
	if _, isAddr := parseAddrFilter(host); isAddr || uuid.Validate(endpoint) == nil {
		return endpoint, endpointErr
	}
	keys, err := findContainerKeys(ctx, c, service, host)
	switch {
	case err != nil:
		return "", err
	case len(keys) == 0:
		return endpoint, endpointErr
	case len(keys) > 1:
		return "", ambiguousContainerError(host, keys)
	}
	current, err := c.Host(ctx, service, keys[0])
	status := 0
	if p, ok := errors.AsType[*client.Problem](err); ok {
		status = p.Status
	}
	switch hasAddress := endpointErr == nil; {
	case !hasAddress && status == http.StatusBadRequest:
		return "", fmt.Errorf("an EDS server is older than 0.7.0, so an override needs an address: %w", endpointErr)
	case !hasAddress:
		return keys[0], nil
	case status == http.StatusBadRequest:
		if !f.revoking {
			f.printWarning(fmt.Sprintf("an EDS server is older than 0.7.0, so this applies to the address %s instead of "+
				"to %s, and another container may get that port after a restart", endpoint, host))
		}
		return endpoint, nil
	case status == http.StatusNotFound: // No agent watches the endpoint, which has declared the tags itself.
		return endpoint, nil
	case err == nil && f.revoking && current.Value.Override == nil: // What is to be revoked was set by address.
		return endpoint, nil
	default:
		return keys[0], err
	}
}

// findContainerKeys returns NAME@MACHINE for each of the service's containers that name can mean. That includes the
// containers that have stopped and left an override behind.
func findContainerKeys(ctx context.Context, c *client.Client, service, name string) ([]string, error) {
	if agentproto.IsContainerKey(name) {
		return []string{name}, nil
	}
	overrides, err := c.Overrides(ctx, service)
	if err != nil {
		return nil, err
	}
	var keys []string
	for _, o := range overrides.Value {
		keys = append(keys, o.Host)
	}
	// Without the endpoints, an override of one machine could hide a namesake on another.
	resp, err := c.Service(ctx, service)
	if p, ok := errors.AsType[*client.Problem](err); err != nil && (!ok || p.Status != http.StatusNotFound) {
		return nil, err
	}
	for _, h := range slices.Concat(resp.Value.Hosts, resp.Value.Lost) {
		keys = append(keys, agentproto.ContainerKey(h.Tags.Further))
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return !strings.HasPrefix(key, name+"@") })
	slices.Sort(keys)
	return slices.Compact(keys), nil
}

// isContainerCalled reports whether h has the tags of the container with this name, which may be followed by @MACHINE.
func isContainerCalled(h client.Host, name string) bool {
	tags := h.Tags.Further
	return name != "" && (tags[agentproto.TagContainer] == name || agentproto.ContainerKey(tags) == name)
}

func ambiguousContainerError(name string, choices []string) error {
	return cli.Usage(fmt.Errorf("%d containers are called %s: name one of %s",
		len(choices), name, client.Printable(strings.Join(sanitize.ShortList(choices), ", "))))
}

// withoutContainerTags returns the tags for pinning an address. The EDS server adds a container's tags again if one is
// running there, and a pin that kept those of a stopped container would serve nothing.
func withoutContainerTags(tags client.Tags) client.Tags {
	if agentproto.ContainerKey(tags.Further) != "" {
		tags.Further = maps.Clone(tags.Further)
		delete(tags.Further, agentproto.TagContainer)
		delete(tags.Further, agentproto.TagMachine)
	}
	return tags
}
