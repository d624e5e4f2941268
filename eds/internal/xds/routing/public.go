package routing

import (
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// Public returns the table for an Envoy whose callers are outsiders. It has the same clusters, but other routes. It is
// built on first use, so that it costs nothing in a fleet without such an Envoy.
func (t *Table) Public() *Table {
	if t.public == nil {
		return t
	}
	return t.public()
}

// publicTable returns a table for outside callers, with the clusters of t and the given routes. It shares the virtual
// hosts that are the same.
func (t *Table) publicTable(rules []route.Rule) *Table {
	other := &Table{options: t.options, fetchTimeout: t.fetchTimeout, services: t.services, isPublic: true}
	// Any errors were already reported when t was built.
	other.hosts = (&builder{options: t.options}).buildHosts(t.hosts, rules, t.services)
	return fillResourceSets(other)
}

// buildPublicVariant returns the resource of h for outside callers.
func (h *virtualHost) buildPublicVariant(siteMark string) *Resource {
	if !route.IsDomain(h.name) {
		return h.resource
	}
	additions := &routev3.VirtualHost{}
	if siteMark != "" {
		additions.Routes = append(additions.Routes, siteCheckRoute(siteMark))
	}
	additions.Routes = append(additions.Routes, envoyconfig.HostChallengeRoute(h.name))
	// Concatenating two encoded messages concatenates their repeated fields, so the host is not encoded twice.
	encoded := slices.Concat(new(builder).encode(additions), h.resource.host)
	public := newHostResource(h.name, len(h.rules), encoded)
	public.Clusters = h.resource.Clusters
	return public
}
