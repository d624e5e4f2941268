package localfleet

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
)

// Backend is the name of the cluster to which the bootstrap from `rollcall envoy` routes `/`.
const Backend = "service_backend"

// Admin is a client for Envoy's admin interface.
type Admin struct{ api *API }

// NewAdmin returns a client for the Envoy admin interface at addr.
func NewAdmin(addr string) *Admin { return NewAdminVia(addr, nil) }

// NewAdminVia is like NewAdmin, but opens its connections with dial.
func NewAdminVia(addr string, dial Dial) *Admin { return &Admin{api: NewAPIVia(addr, dial)} }

// Ready returns nil if Envoy has warmed its clusters and is serving.
func (a *Admin) Ready(ctx context.Context) error {
	_, err := a.api.Expect(ctx, http.StatusOK, http.MethodGet, "/ready", "")
	return err
}

// clustersResponse is the part of Envoy's /clusters response that this package uses.
type clustersResponse struct {
	Clusters []struct {
		Name  string       `json:"name"`
		Hosts []hostStatus `json:"host_statuses"`
	} `json:"cluster_statuses"`
}

type hostStatus struct {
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

func (h hostStatus) isHealthy() bool { return h.Health.EDS == "HEALTHY" }

func (h hostStatus) addr() string {
	return fmt.Sprintf("%s:%d", h.Address.Socket.IP, h.Address.Socket.Port)
}

// Close closes idle connections.
func (a *Admin) Close() { a.api.Close() }

// HealthyHost is a host whose EDS health status is HEALTHY.
type HealthyHost struct {
	Cluster, Addr string
	Weight        uint32
}

// HealthyHosts returns the healthy hosts of all clusters.
func (a *Admin) HealthyHosts(ctx context.Context) ([]HealthyHost, error) {
	dump, err := a.clusters(ctx)
	var list []HealthyHost
	for _, c := range dump.Clusters {
		for _, h := range c.Hosts {
			if h.isHealthy() {
				list = append(list, HealthyHost{c.Name, h.addr(), h.Weight})
			}
		}
	}
	return list, err
}

// HostPorts returns the sorted ports of all hosts in a cluster. "Host" is Envoy's term for an endpoint.
func (a *Admin) HostPorts(ctx context.Context, cluster string) ([]int, error) {
	hosts, err := a.hosts(ctx, cluster)
	ports := []int{}
	for _, h := range hosts {
		ports = append(ports, h.Address.Socket.Port)
	}
	slices.Sort(ports)
	return ports, err
}

// HealthyAddrs returns the sorted addresses of the hosts in a cluster whose EDS health status is HEALTHY.
func (a *Admin) HealthyAddrs(ctx context.Context, cluster string) ([]string, error) {
	hosts, err := a.hosts(ctx, cluster)
	addrs := []string{}
	for _, h := range hosts {
		if h.isHealthy() {
			addrs = append(addrs, h.addr())
		}
	}
	slices.Sort(addrs)
	return addrs, err
}

// BusyHostPorts returns the sorted ports of the hosts in a cluster that have requests in flight.
func (a *Admin) BusyHostPorts(ctx context.Context, cluster string) ([]int, error) {
	hosts, err := a.hosts(ctx, cluster)
	ports := []int{}
	for _, h := range hosts {
		for _, s := range h.Stats {
			if s.Name == "rq_active" && s.Value != "" && s.Value != "0" {
				ports = append(ports, h.Address.Socket.Port)
			}
		}
	}
	slices.Sort(ports)
	return ports, err
}

// HealthyCount returns the number of healthy hosts in a cluster. It is cheaper than HealthyAddrs.
func (a *Admin) HealthyCount(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".membership_healthy")
}

// MembershipChanges returns how many times a cluster's set of hosts has changed since Envoy started. Hosts that are
// added or removed together count as one change. Unlike polling the hosts, it cannot miss a brief change.
func (a *Admin) MembershipChanges(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".membership_change")
}

// HostCount returns the number of hosts in a cluster, healthy or not.
func (a *Admin) HostCount(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".membership_total")
}

// Updates returns how many endpoint updates Envoy has accepted for a cluster.
func (a *Admin) Updates(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".update_success")
}

// ActiveRequests returns the number of requests in flight to a cluster.
func (a *Admin) ActiveRequests(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".upstream_rq_active")
}

// UnansweredPings returns how many connections to a cluster Envoy has closed because an HTTP/2 keepalive ping timed
// out.
func (a *Admin) UnansweredPings(ctx context.Context, cluster string) (int, error) {
	return a.readStat(ctx, "cluster."+cluster+".http2.keepalive_timeout")
}

// readStat returns the value of one of Envoy's counters or gauges.
func (a *Admin) readStat(ctx context.Context, name string) (int, error) {
	path := "/stats?format=json&filter=" + url.QueryEscape("^"+regexp.QuoteMeta(name)+"$")
	var dump struct {
		Stats []struct {
			Name  string `json:"name"`
			Value int    `json:"value"`
		} `json:"stats"`
	}
	if err := a.api.Get(ctx, path, &dump); err != nil {
		return 0, err
	}
	for _, s := range dump.Stats {
		if s.Name == name {
			return s.Value, nil
		}
	}
	return 0, fmt.Errorf("envoy has no statistic %q", name)
}

func (a *Admin) clusters(ctx context.Context) (dump clustersResponse, err error) {
	err = a.api.Get(ctx, "/clusters?format=json", &dump)
	return dump, err
}

func (a *Admin) hosts(ctx context.Context, cluster string) ([]hostStatus, error) {
	dump, err := a.clusters(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range dump.Clusters {
		if c.Name == cluster {
			return c.Hosts, nil
		}
	}
	return nil, fmt.Errorf("envoy has no cluster %q", cluster)
}
