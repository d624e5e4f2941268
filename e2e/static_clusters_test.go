package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// configured is what an Envoy says that EDS servers have sent it, but for endpoints.
type configured struct {
	Configs []struct {
		Clusters []struct {
			Cluster struct {
				Name     string         `json:"name"`
				Policy   string         `json:"lb_policy"`
				Protocol map[string]any `json:"typed_extension_protocol_options"`
			} `json:"cluster"`
		} `json:"dynamic_active_clusters"`
		Listeners []struct {
			Name  string `json:"name"`
			State struct {
				Listener json.RawMessage `json:"listener"`
				Updated  string          `json:"last_updated"`
			} `json:"active_state"`
		} `json:"dynamic_listeners"`
		Routes []struct {
			Config struct {
				Hosts []virtualHost `json:"virtual_hosts"`
			} `json:"route_config"`
		} `json:"dynamic_route_configs"`
	} `json:"configs"`
}

type virtualHost struct {
	Domains []string `json:"domains"`
	Routes  []struct {
		Match struct {
			Prefix    string `json:"prefix"`
			Separated string `json:"path_separated_prefix"`
		} `json:"match"`
		Route struct {
			Cluster  string `json:"cluster"`
			Weighted struct {
				Clusters []struct {
					Name   string `json:"name"`
					Weight int    `json:"weight"`
				} `json:"clusters"`
			} `json:"weighted_clusters"`
		} `json:"route"`
	} `json:"routes"`
}

// clusters returns those of services, as "name", with "h2" and a policy other than the default.
func (c configured) clusters() (list []string) {
	for _, part := range c.Configs {
		for _, has := range part.Clusters {
			line := has.Cluster.Name
			if strings.Contains(fmt.Sprint(has.Cluster.Protocol), "http2_protocol_options") {
				line += " h2"
			}
			if has.Cluster.Policy != "LEAST_REQUEST" {
				line += " " + cmp.Or(has.Cluster.Policy, "ROUND_ROBIN")
			}
			list = append(list, line)
		}
	}
	slices.Sort(list)
	return list
}

// routes returns them in the order in which Envoy compares them, as "host/prefix cluster".
func (c configured) routes() (list []string) {
	for _, part := range c.Configs {
		for _, r := range part.Routes {
			for _, h := range r.Config.Hosts {
				list = append(list, h.lines()...)
			}
		}
	}
	return list
}

func (h virtualHost) lines() (list []string) {
	for _, to := range h.Routes {
		if to.Route.Cluster == "" && len(to.Route.Weighted.Clusters) == 0 {
			continue // The guard of a prefix leads to no service.
		}
		var line strings.Builder
		line.WriteString(strings.Join(h.Domains, ",") + cmp.Or(to.Match.Separated, to.Match.Prefix) + " " + to.Route.Cluster)
		for _, c := range to.Route.Weighted.Clusters {
			fmt.Fprintf(&line, "%s=%d ", c.Name, c.Weight)
		}
		list = append(list, strings.TrimSpace(line.String()))
	}
	return slices.Compact(list) // each has one route for safe methods, and one for the others
}

func (h *harness) configured(ctx context.Context) (c configured, err error) {
	return c, localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/config_dump", &c)
}

// awaitConfig waits until Envoy has exactly these clusters and routes.
func (h *harness) awaitConfig(clusters []string, routes ...string) {
	h.t.Helper()
	h.eventually("what Envoy is configured with", func(ctx context.Context) error {
		has, err := h.configured(ctx)
		if err == nil && !slices.Equal(has.clusters(), clusters) {
			err = fmt.Errorf("clusters are\n%s\nwant\n%s", strings.Join(has.clusters(), "\n"), strings.Join(clusters, "\n"))
		}
		if err == nil && !slices.Equal(has.routes(), routes) {
			err = fmt.Errorf("routes are\n%s\nwant\n%s", strings.Join(has.routes(), "\n"), strings.Join(routes, "\n"))
		}
		return err
	})
}
