package consul

import (
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// The states of a check.
const (
	passing  = "passing"
	critical = "critical"
)

// visibleEndpoints returns the endpoints that readers can see, one per address. They include those that are in service,
// may recover or have died. As in Consul, an endpoint that has left or whose registration was rejected is not listed.
func visibleEndpoints(s registry.Service) []*registry.Endpoint {
	list := make([]*registry.Endpoint, 0, len(s.Endpoints)+len(s.Departed))
	for _, h := range s.Endpoints {
		if n := len(list); n == 0 || list[n-1].Addr != h.Addr { // The first endpoint at an address owns it.
			list = append(list, h)
		}
	}
	list = append(list, s.Departed...)
	return slices.DeleteFunc(list, func(h *registry.Endpoint) bool {
		return h.State == registry.StateLeft || h.State == registry.StateRefused
	})
}

// selectEndpoints returns the visible endpoints that match a query.
func selectEndpoints(s registry.Service, q query) []*registry.Endpoint {
	return slices.DeleteFunc(filterByTags(visibleEndpoints(s), q.tags), func(h *registry.Endpoint) bool {
		return q.passing && !h.Served
	})
}

// filterByTags returns the endpoints that have all the tags. It prefers exact matches, and otherwise ignores case, as
// Consul does.
func filterByTags(list []*registry.Endpoint, tags []string) []*registry.Endpoint {
	if len(tags) == 0 {
		return list
	}
	if exact := withAllTags(list, tags, func(a, b string) bool { return a == b }); len(exact) > 0 {
		return exact
	}
	return withAllTags(list, tags, strings.EqualFold)
}

func withAllTags(list []*registry.Endpoint, tags []string, same func(a, b string) bool) (found []*registry.Endpoint) {
	for _, h := range list {
		endpointTags := formatTags(h)
		lacks := func(tag string) bool {
			return !slices.ContainsFunc(endpointTags, func(has string) bool { return same(has, tag) })
		}
		if !slices.ContainsFunc(tags, lacks) {
			found = append(found, h)
		}
	}
	return found
}

// formatTags returns an endpoint's tags as sorted key=value strings. A tag without a value becomes a plain Consul tag.
func formatTags(h *registry.Endpoint) []string {
	tags := make([]string, 0, len(h.Tags)+1)
	for key, value := range h.Tags {
		if value != "" {
			key += "=" + value
		}
		tags = append(tags, key)
	}
	if _, hasTag := h.Tags["canary"]; h.Canary && !hasTag {
		tags = append(tags, "canary=true")
	}
	slices.Sort(tags)
	return tags
}

// serviceTags returns the sorted union of the tags of a service's endpoints.
func serviceTags(s registry.Service) []string {
	found := make(map[string]bool)
	for _, h := range visibleEndpoints(s) {
		for _, tag := range formatTags(h) {
			found[tag] = true
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(found))...)
}

func statusOf(h *registry.Endpoint) string {
	if h.Served {
		return passing
	}
	return critical
}
