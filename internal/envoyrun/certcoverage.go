package envoyrun

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/certs/sitekeys"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
	"github.com/rollcall-fleet/rollcall/internal/envoyrun/envoyadmin"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

const (
	pollsPerCheck    = 5 // Number of certificate polls between two checks of Envoy's state.
	pollsAfterReload = 2 // Number of polls to give Envoy to load a changed certificate.

	// maxComparedRoutes limits how many routes are compared with the certificates. Envoy's configuration dump takes 2.4
	// KB per route, and Envoy applies no endpoint updates while it writes the dump.
	maxComparedRoutes = 500
)

// certCoverage finds the hosts for which Envoy has a route but no certificate. Callers of such a host would be shown
// another host's certificate.
//
// The EDS servers send the routes directly to Envoy, so certCoverage reads them from Envoy's admin interface. That is
// expensive, so it caches the hosts until the version of the route configuration changes.
type certCoverage struct {
	routesVersion string   // Version of the route configuration that hosts was read from.
	hosts         []string // Hosts that have a route.
	reported      []string // Hosts without a certificate, as last logged.
	tooManyRoutes bool     // Whether there are more than maxComparedRoutes routes.
	logger        *slog.Logger
	// isAutomatic reports whether the EDS servers order a host's certificate, and so report on it. It may be nil.
	isAutomatic func(host string) bool
}

// report returns the hosts without a certificate, and logs them whenever the list changes.
func (cov *certCoverage) report(ctx context.Context, admin string, certified sitekeys.Names) []string {
	hosts, err := cov.uncoveredHosts(ctx, admin, certified)
	if err != nil || slices.Equal(hosts, cov.reported) { // An unresponsive Envoy is reported elsewhere.
		return cov.reported
	}
	cov.reported = hosts
	if len(hosts) > 0 {
		cov.logger.Warn("hosts have a route but no certificate; browsers will reject them",
			"hosts", sanitize.ShortList(hosts))
	}
	return hosts
}

// uncoveredHosts returns the sorted hosts that have a route but no certificate. admin is the address of Envoy's admin
// interface.
func (cov *certCoverage) uncoveredHosts(
	ctx context.Context,
	admin string,
	certified sitekeys.Names,
) ([]string, error) {
	stat := "http.http.rds." + envoyconfig.RoutesName + ".version_text"
	version, err := envoyadmin.Get(ctx, admin, "/stats?filter="+stat)
	if err != nil {
		return nil, err
	}
	if version != cov.routesVersion {
		cov.routesVersion, cov.hosts = version, nil
		routes := routeCount(version)
		if routes > maxComparedRoutes && !cov.tooManyRoutes {
			cov.logger.Warn("too many routes to compare with the certificates; hosts without a certificate will not "+
				"be reported", "routes", routes, "most", maxComparedRoutes)
		}
		if cov.tooManyRoutes = routes > maxComparedRoutes; !cov.tooManyRoutes {
			if cov.hosts, err = routedHosts(ctx, admin); err != nil {
				cov.routesVersion = "" // Try again on the next call.
				return nil, err
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(cov.hosts), func(host string) bool {
		return certified.Covers(host) || (cov.isAutomatic != nil && cov.isAutomatic(host))
	}), nil
}

// routeCount extracts the number of routes from a route configuration's version, which an EDS server writes as
// REVISION-COUNT-HASH. It returns 0 for any other text.
func routeCount(version string) int {
	parts := strings.Split(version, "-")
	if len(parts) != 3 {
		return 0
	}
	n, _ := strconv.Atoi(parts[1]) // The count is 0 until the first routes arrive.
	return n
}

// routedHosts returns the hosts in Envoy's routes. It omits plain service names, which are for internal callers and
// need no certificate.
func routedHosts(ctx context.Context, admin string) (hosts []string, err error) {
	answer, err := envoyadmin.Get(ctx, admin, "/config_dump?resource=dynamic_route_configs")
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
		return nil, fmt.Errorf("decode Envoy's routes: %w", err)
	}
	for _, config := range dump.Configs {
		for _, host := range config.Routes.Hosts {
			for _, domain := range host.Domains {
				isServiceName := slices.ContainsFunc(host.Routes, func(r route) bool {
					return strings.EqualFold(r.Route.Cluster, domain)
				})
				if !isServiceName && strings.Contains(domain, ".") {
					hosts = append(hosts, domain)
				}
			}
		}
	}
	slices.Sort(hosts)
	return slices.Compact(hosts), nil
}
