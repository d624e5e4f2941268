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

// visibleEndpoints returns the endpoints that readers (the tools that query this Consul API) can see, one per address.
// They include those that are in service, may recover or have died. As in Consul, an endpoint that has left or whose
// registration was rejected is not listed.
func visibleEndpoints(s registry.Service) []*registry.Endpoint {
	list := make([]*registry.Endpoint, 0, len(s.Endpoints)+len(s.Departed))
	for _, e := range s.Endpoints {
		if n := len(list); n == 0 || list[n-1].Addr != e.Addr { // The first endpoint at an address owns it.
			list = append(list, e)
		}
	}
	list = append(list, s.Departed...)
	return slices.DeleteFunc(list, func(e *registry.Endpoint) bool {
		return e.State == registry.StateLeft || e.State == registry.StateRefused
	})
}

// selectEndpoints returns the visible endpoints that match a query.
func selectEndpoints(s registry.Service, q query) []*registry.Endpoint {
	return slices.DeleteFunc(filterByTags(visibleEndpoints(s), q.tags), func(e *registry.Endpoint) bool {
		return q.passing && !e.Served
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
	for _, e := range list {
		endpointTags := formatTags(e)
		lacks := func(tag string) bool {
			return !slices.ContainsFunc(endpointTags, func(has string) bool { return same(has, tag) })
		}
		if !slices.ContainsFunc(tags, lacks) {
			found = append(found, e)
		}
	}
	return found
}

// formatTags returns an endpoint's tags as sorted key=value strings. A tag without a value becomes a plain Consul tag.
func formatTags(e *registry.Endpoint) []string {
	tags := make([]string, 0, len(e.Tags)+1)
	for key, value := range e.Tags {
		if value != "" {
			key += "=" + value
		}
		tags = append(tags, key)
	}
	if _, hasTag := e.Tags["canary"]; e.Canary && !hasTag {
		tags = append(tags, "canary=true")
	}
	slices.Sort(tags)
	return tags
}

// serviceTags returns the sorted union of the tags of a service's endpoints.
func serviceTags(s registry.Service) []string {
	found := make(map[string]bool)
	for _, e := range visibleEndpoints(s) {
		for _, tag := range formatTags(e) {
			found[tag] = true
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(found))...)
}

func statusOf(e *registry.Endpoint) string {
	if e.Served {
		return passing
	}
	return critical
}
