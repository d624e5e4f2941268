package localfleet

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

// Backend is the name of the cluster to which the bootstrap from `rollcall envoy` routes `/`.
const Backend = "service_backend"

// Admin is a client for Envoy's admin interface.
type Admin struct{ API *API }

// NewAdmin returns a client for the Envoy admin interface at addr.
func NewAdmin(addr string) *Admin { return &Admin{API: NewAPI(addr)} }

// Ready returns nil if Envoy has warmed its clusters and is serving.
func (a *Admin) Ready(ctx context.Context) error {
	_, err := a.API.Expect(ctx, http.StatusOK, http.MethodGet, "/ready", "")
	return err
}

// ClusterStatus is one cluster in Envoy's /clusters response.
type ClusterStatus struct {
	Name  string       `json:"name"`
	Hosts []HostStatus `json:"host_statuses"`
}

// HostStatus is one host of a ClusterStatus.
type HostStatus struct {
	Address struct {
		Socket struct {
			IP   string `json:"address"`
			Port int    `json:"port_value"`
		} `json:"socket_address"`
	} `json:"address"`
	Health struct {
		EDS string `json:"eds_health_status"`
	} `json:"health_status"`
	Stats []struct {
		Name  string `json:"name"`
		Value string `json:"value"`
	} `json:"stats"`
	Weight uint32 `json:"weight"`
}

// IsHealthy reports whether the EDS health status is HEALTHY.
func (h HostStatus) IsHealthy() bool { return h.Health.EDS == "HEALTHY" }

// Addr returns the address as ip:port.
func (h HostStatus) Addr() string {
	return fmt.Sprintf("%s:%d", h.Address.Socket.IP, h.Address.Socket.Port)
}

// HostPorts returns the sorted ports of all hosts in a cluster. "Host" is Envoy's term for an endpoint.
func (a *Admin) HostPorts(ctx context.Context, cluster string) ([]int, error) {
	hosts, err := a.Hosts(ctx, cluster)
	ports := []int{}
	for _, h := range hosts {
		ports = append(ports, h.Address.Socket.Port)
	}
	slices.Sort(ports)
	return ports, err
}

// HealthyAddrs returns the sorted addresses of the hosts in a cluster whose EDS health status is HEALTHY.
func (a *Admin) HealthyAddrs(ctx context.Context, cluster string) ([]string, error) {
	hosts, err := a.Hosts(ctx, cluster)
	addrs := []string{}
	for _, h := range hosts {
		if h.IsHealthy() {
			addrs = append(addrs, h.Addr())
		}
	}
	slices.Sort(addrs)
	return addrs, err
}

// Clusters returns all of Envoy's clusters.
func (a *Admin) Clusters(ctx context.Context) ([]ClusterStatus, error) {
	var dump struct {
		Clusters []ClusterStatus `json:"cluster_statuses"`
	}
	err := a.API.Get(ctx, "/clusters?format=json", &dump)
	return dump.Clusters, err
}

// Hosts returns the hosts of a cluster, or an error if Envoy has no such cluster.
func (a *Admin) Hosts(ctx context.Context, cluster string) ([]HostStatus, error) {
	clusters, err := a.Clusters(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range clusters {
		if c.Name == cluster {
			return c.Hosts, nil
		}
	}
	return nil, fmt.Errorf("envoy has no cluster %q", cluster)
}
