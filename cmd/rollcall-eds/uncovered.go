package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs/certdir"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	comparedEvery = 5 // Number of certificate polls between two checks of Envoy's state.
	takenAfter    = 2 // Number of polls to give Envoy to load a changed certificate.

	// maxComparedRoutes limits how many routes are compared with the certificates. Envoy's configuration dump takes 2.4
	// KB per route, and Envoy applies no endpoint updates while it writes the dump.
	maxCompared = 500
)

// certCoverage finds the hosts for which Envoy has a route but no certificate. Callers of such a host would be shown
// another host's certificate.
type uncovered struct {
	routes string   // Version of the route configuration that hosts was read from.
	hosts  []string // Hosts that have a route.
	said   []string // Hosts without a certificate, as last logged.
	many   bool     // Whether there are more than maxComparedRoutes routes.
	logger *slog.Logger
}

// report returns the hosts without a certificate, and logs them whenever the list changes.
func (u *uncovered) report(ctx context.Context, admin string, certificates []certdir.Certificate) []string {
	hosts, err := u.find(ctx, admin, certificates)
	if err != nil || slices.Equal(hosts, u.said) { // An unresponsive Envoy is reported elsewhere.
		return u.said
	}
	if u.said = hosts; len(hosts) > 0 {
		u.logger.Warn("hosts have a route and no certificate: browsers refuse them", "hosts", sanitize.Few(hosts))
	}
	return hosts
}

// uncoveredHosts returns the sorted hosts that have a route but no certificate. admin is the address of Envoy's admin
// interface.
func (u *uncovered) find(ctx context.Context, admin string, certificates []certdir.Certificate) ([]string, error) {
	stat := "http.http.rds." + envoyconfig.RoutesName + ".version_text"
	version, err := get(ctx, "http://"+admin+"/stats?filter="+stat)
	if err != nil {
		return nil, err
	}
	if version != u.routes {
		u.routes, u.hosts = version, nil
		n := routesIn(version)
		if n > maxCompared && !u.many {
			u.logger.Warn("too many routes to compare them with the certificates: hosts without one are not named", "routes", n, "most", maxCompared)
		}
		if u.many = n > maxCompared; !u.many {
			if u.hosts, err = routed(ctx, admin); err != nil {
				u.routes = ""
				return nil, err
			}
		}
	}
	has := make(map[string]bool)
	for _, c := range certificates {
		for _, name := range c.Names {
			has[name] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(u.hosts), func(host string) bool {
		_, parent, _ := strings.Cut(host, ".")
		return has[host] || has["*."+parent]
	}), nil
}

// routeCount extracts the number of routes from a route configuration's version, where it appears between the two
// hyphens.
func routesIn(version string) int {
	parts := strings.Split(version, "-")
	if len(parts) != 3 {
		return 0
	}
	n, _ := strconv.Atoi(parts[1]) // The count is 0 until the first routes arrive.
	return n
}

// routedHosts returns the hosts in Envoy's routes. It omits plain service names, which are for internal callers and
// need no certificate.
func routed(ctx context.Context, admin string) (hosts []string, err error) {
	answer, err := get(ctx, "http://"+admin+"/config_dump?resource=dynamic_route_configs")
	if err != nil {
		return nil, err
	}
	type route struct {
		Route struct {
			Cluster string `json:"cluster"`
		} `json:"route"`
	}
	var dump struct {
		Configs []struct {
			Routes struct {
				Hosts []struct {
					Domains []string `json:"domains"`
					Routes  []route  `json:"routes"`
				} `json:"virtual_hosts"`
			} `json:"route_config"`
		} `json:"configs"`
	}
	if err := json.Unmarshal([]byte(answer), &dump); err != nil {
		return nil, fmt.Errorf("read the routes of envoy: %w", err)
	}
	for _, config := range dump.Configs {
		for _, host := range config.Routes.Hosts {
			for _, domain := range host.Domains {
				own := slices.ContainsFunc(host.Routes, func(r route) bool {
					return strings.EqualFold(r.Route.Cluster, domain)
				})
				if !own && strings.Contains(domain, ".") {
					hosts = append(hosts, domain)
				}
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}
