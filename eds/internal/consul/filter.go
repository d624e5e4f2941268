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
	warning  = "warning"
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

// selectInstances returns the instances that match a query.
func selectInstances(all []instance, q query) []instance {
	return slices.DeleteFunc(filterByTags(all, q.tags), func(in instance) bool {
		return q.passing && in.status() != passing
	})
}

// filterByTags returns a new slice with the instances that have all the tags. A tag matches either a tag that the
// application registered, ignoring case as Consul does, or one of the endpoint's rollcall tags. For rollcall tags, case
// is ignored only if no endpoint matches exactly.
func filterByTags(all []instance, tags []string) []instance {
	if len(tags) == 0 {
		return slices.Clone(all)
	}
	same := func(a, b string) bool { return a == b }
	if !slices.ContainsFunc(all, func(in instance) bool { return hasAllTags(in.Endpoint, nil, tags, same) }) {
		same = strings.EqualFold
	}
	var found []instance
	for _, in := range all {
		if hasAllTags(in.Endpoint, in.definition, tags, same) {
			found = append(found, in)
		}
	}
	return found
}

// hasAllTags reports whether each of the tags is in the endpoint or in its definition, which may be nil.
func hasAllTags(e *registry.Endpoint, definition *Definition, tags []string, same func(a, b string) bool) bool {
	endpointTags := formatTags(e)
	for _, tag := range tags {
		isRegistered := definition != nil && slices.ContainsFunc(definition.Tags, func(has string) bool {
			return strings.EqualFold(strings.TrimSuffix(has, "="), tag) // parseQuery has removed the same suffix.
		})
		if !isRegistered && !slices.ContainsFunc(endpointTags, func(has string) bool { return same(has, tag) }) {
			return false
		}
	}
	return true
}

// formatTags returns an endpoint's tags as sorted key=value strings. A tag without a value becomes a plain Consul tag.
func formatTags(e *registry.Endpoint) []string {
	tags := make([]string, 0, len(e.Tags)+1)
	for key, value := range e.Tags {
		tags = append(tags, formatTag(key, value))
	}
	if _, hasTag := e.Tags["canary"]; e.Canary && !hasTag {
		tags = append(tags, "canary=true")
	}
	slices.Sort(tags)
	return tags
}

func formatTag(key, value string) string {
	if value == "" {
		return key
	}
	return key + "=" + value
}

// serviceTags returns the sorted union of the tags of a service's instances.
func serviceTags(instances []instance) []string {
	found := make(map[string]bool)
	for _, in := range instances {
		for _, tag := range in.tags() {
			found[tag] = true
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(found))...)
}
