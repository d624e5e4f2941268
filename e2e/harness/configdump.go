package harness

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// ConfigDump holds the clusters, listeners and routes that an Envoy has received.
type ConfigDump struct {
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

// ConfigDump reads Envoy's current configuration.
func (h *Fleet) ConfigDump(ctx context.Context) (c ConfigDump, err error) {
	return c, localfleet.NewAPI(h.Addresses.Admin).Get(ctx, "/config_dump", &c)
}

// AwaitConfig waits until Envoy has exactly these clusters and routes.
func (h *Fleet) AwaitConfig(clusters []string, routes ...string) {
	h.T.Helper()
	h.Eventually("what Envoy is configured with", func(ctx context.Context) error {
		has, err := h.ConfigDump(ctx)
		if err == nil && !slices.Equal(has.Clusters(), clusters) {
			err = fmt.Errorf("clusters are\n%s\nwant\n%s", strings.Join(has.Clusters(), "\n"), strings.Join(clusters, "\n"))
		}
		if err == nil && !slices.Equal(has.Routes(), routes) {
			err = fmt.Errorf("routes are\n%s\nwant\n%s", strings.Join(has.Routes(), "\n"), strings.Join(routes, "\n"))
		}
		return err
	})
}

// Clusters returns a sorted line for each service: its name, then "h2" and its policy unless they are the defaults.
func (c ConfigDump) Clusters() (list []string) {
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

// Listeners returns the name, contents and time of the last change of each listener.
func (c ConfigDump) Listeners() (list []string) {
	for _, part := range c.Configs {
		for _, l := range part.Listeners {
			list = append(list, fmt.Sprintf("%s %s %s", l.Name, l.State.Updated, l.State.Listener))
		}
	}
	return list
}

// Routes returns the routes in the order in which Envoy matches them, as "host/prefix cluster".
func (c ConfigDump) Routes() (list []string) {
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
	return slices.Compact(list) // Each route appears twice: for safe methods, and for the others.
}
