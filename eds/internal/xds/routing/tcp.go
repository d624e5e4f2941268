package routing

import (
	"cmp"
	"slices"
)

// ClustersForwardingTCP returns the clusters for an Envoy that forwards TCP connections to the given services.
//
// With zone preference, the guard may keep a lost site's endpoints at the highest priority. An HTTP request leaves that
// site by a retry. Envoy's TCP proxy retries only within a priority, and reports no failures that would release the
// guard, so it must eject the endpoints instead. Other clusters do not eject, because that harms WebSockets.
func (t *Table) ClustersForwardingTCP(services []string) Set {
	bld := builder{options: t.options, fetchTimeout: t.fetchTimeout}
	var clusters []*Resource // Nil until a cluster differs from the table's.
	for _, name := range services {
		clusterPos, hasCluster := t.Clusters.search(name)
		if !hasCluster {
			continue
		}
		pos, _ := slices.BinarySearchFunc(t.services, name, func(s *service, name string) int { return s.compare(name) })
		s := t.services[pos].settings
		// Envoy counts a request timeout as a connection failure, so one slow path would eject healthy endpoints.
		if !cmp.Or(s.near, t.options.Near).IsEnabled() || s.hasTimeout {
			continue
		}
		if clusters == nil {
			clusters = slices.Clone(t.Clusters.Resources)
		}
		s.ejects = true
		clusters[clusterPos] = cmp.Or(bld.buildService(s).cluster, clusters[clusterPos])
	}
	if clusters == nil {
		return t.Clusters
	}
	return SetOf(clusters)
}
