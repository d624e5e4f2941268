package consul

import (
	"maps"
	"net/netip"
	"slices"
)

// renderFunc builds the JSON response to a query for one version of a list.
type renderFunc func(q query, version listVersion) []byte

func (s *Server) newConverter(index uint64) converter {
	return converter{datacenter: s.opts.Datacenter, indexes: indexes{index, index}}
}

// renderServiceNames lists the services with the tags of their instances. As in Consul, a service is listed only while it
// has an instance, healthy or not.
func (s *Server) renderServiceNames(query, listVersion) []byte {
	names := make(map[string][]string)
	for _, svc := range s.versions.allServices() {
		if len(svc.instances) > 0 {
			names[svc.service] = serviceTags(svc.instances)
		}
	}
	return marshal(names, len(names))
}

func (s *Server) renderHealth(q query, version listVersion) []byte {
	list := convertAll(version.service, selectInstances(version.instances, q), s.newConverter(version.index).toHealthEntry)
	return marshal(list, len(list))
}

// renderCatalog lists only the endpoints that are in service, because this format has no checks by which readers could
// filter out the others.
func (s *Server) renderCatalog(q query, version listVersion) []byte {
	served := slices.DeleteFunc(filterByTags(version.instances, q.tags), func(in instance) bool { return !in.Served })
	list := convertAll(version.service, served, s.newConverter(version.index).toCatalogEntry)
	return marshal(list, len(list))
}

// renderState returns a renderFunc that lists all checks in the given state, which may be "any".
func (s *Server) renderState(state string) renderFunc {
	return func(_ query, version listVersion) []byte {
		list := s.listChecks(version.index, s.versions.allServices(), func(instance) bool { return true })
		list = slices.DeleteFunc(list, func(c check) bool { return state != "any" && state != c.Status })
		return marshal(list, len(list))
	}
}

func (s *Server) renderServiceChecks(_ query, version listVersion) []byte {
	list := s.listChecks(version.index, []listVersion{version}, func(instance) bool { return true })
	return marshal(list, len(list))
}

// renderNodeChecks returns a renderFunc that lists the checks of one node, whose name is its IP address.
func (s *Server) renderNodeChecks(name string) renderFunc {
	addr, _ := netip.ParseAddr(name) // Any other name gives the zero address, which matches no endpoint.
	return func(_ query, version listVersion) []byte {
		list := s.listChecks(version.index, s.versions.allServices(), func(in instance) bool {
			return in.Addr.Addr().Unmap() == addr
		})
		return marshal(list, len(list))
	}
}

// listChecks returns the checks of those instances of the services for which include returns true.
func (s *Server) listChecks(index uint64, services []listVersion, include func(instance) bool) []check {
	list, conv := []check{}, s.newConverter(index)
	for _, svc := range services {
		for _, in := range svc.instances {
			if include(in) {
				list = append(list, conv.toChecks(svc.service, in)...)
			}
		}
	}
	return list
}

// renderNodes lists each IP address that has an endpoint.
func (s *Server) renderNodes(_ query, version listVersion) []byte {
	addrs := make(map[netip.Addr]bool)
	for _, svc := range s.versions.allServices() {
		for _, in := range svc.instances {
			addrs[in.Addr.Addr().Unmap()] = true
		}
	}
	list, conv := []node{}, s.newConverter(version.index)
	for _, addr := range slices.SortedFunc(maps.Keys(addrs), netip.Addr.Compare) {
		list = append(list, conv.toNode(addr.String()))
	}
	return marshal(list, len(list))
}
