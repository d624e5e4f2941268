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
	comparedEvery = 5 // looks at the folder
	takenAfter    = 2 // of them Envoy has a certificate that has changed

	// maxCompared is how many routes are compared with the certificates. Envoy writes 2.4 KB about each, and follows no endpoints meanwhile.
	maxCompared = 500
)

// uncovered finds the hosts that Envoy has routes for, and no certificate: who asks for one sees that of another host.
type uncovered struct {
	routes string   // the version that hosts is from
	hosts  []string // with a route
	said   []string // that have no certificate
	many   bool     // routes: more than maxCompared
	logger *slog.Logger
}

// report returns these hosts, and logs them when they have changed.
func (u *uncovered) report(ctx context.Context, admin string, certificates []certdir.Certificate) []string {
	hosts, err := u.find(ctx, admin, certificates)
	if err != nil || slices.Equal(hosts, u.said) { // an Envoy that does not answer says so elsewhere
		return u.said
	}
	if u.said = hosts; len(hosts) > 0 {
		u.logger.Warn("hosts have a route and no certificate: browsers refuse them", "hosts", sanitize.Few(hosts))
	}
	return hosts
}

// find returns these hosts, sorted. admin is the address of Envoy's admin interface.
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

// routesIn reads from the version of routes how many there are: the number between its hyphens.
func routesIn(version string) int {
	parts := strings.Split(version, "-")
	if len(parts) != 3 {
		return 0
	}
	n, _ := strconv.Atoi(parts[1]) // 0 before there are any
	return n
}

// routed returns the hosts of an Envoy's routes. The name of a service alone is for callers inside, who have no need of a certificate.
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
