package testfleet

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"slices"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Admin is a client for Envoy's admin interface that also reads Envoy's statistics.
type Admin struct{ *localfleet.Admin }

// NewAdmin returns a client for the Envoy admin interface at addr.
func NewAdmin(addr string) *Admin { return NewAdminVia(addr, nil) }

// NewAdminVia is like NewAdmin, but opens its connections with dial.
func NewAdminVia(addr string, dial localfleet.Dial) *Admin {
	return &Admin{&localfleet.Admin{API: localfleet.NewAPIVia(addr, dial)}}
}

// Close closes idle connections.
func (a *Admin) Close() { a.API.HTTP.CloseIdleConnections() }

// HealthyHost is a host whose EDS health status is HEALTHY.
type HealthyHost struct {
	Cluster, Addr string
	Weight        uint32
}

// HealthyHosts returns the healthy hosts of all clusters.
func (a *Admin) HealthyHosts(ctx context.Context) ([]HealthyHost, error) {
	clusters, err := a.Clusters(ctx)
	var list []HealthyHost
	for _, c := range clusters {
		for _, h := range c.Hosts {
			if h.IsHealthy() {
				list = append(list, HealthyHost{c.Name, h.Addr(), h.Weight})
			}
		}
	}
	return list, err
}

// BusyHostPorts returns the sorted ports of the hosts in a cluster that have requests in flight.
func (a *Admin) BusyHostPorts(ctx context.Context, cluster string) ([]int, error) {
	hosts, err := a.Hosts(ctx, cluster)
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

// ReopenedReportStreams returns how often Envoy has had to wait 5 s to open a new stream for its load reports.
func (a *Admin) ReopenedReportStreams(ctx context.Context) (int, error) {
	return a.readStat(ctx, "load_reporter.retries")
}

// ListenerChanges returns how often Envoy has replaced one of its listeners.
func (a *Admin) ListenerChanges(ctx context.Context) (int, error) {
	return a.readStat(ctx, "listener_manager.listener_modified")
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
	if err := a.API.Get(ctx, path, &dump); err != nil {
		return 0, err
	}
	for _, s := range dump.Stats {
		if s.Name == name {
			return s.Value, nil
		}
	}
	return 0, fmt.Errorf("envoy has no statistic %q", name)
}
