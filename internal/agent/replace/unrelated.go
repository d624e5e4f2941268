package replace

import (
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
)

// warnOfUnrelated warns if the old containers look like different applications that share a service name. That is not an
// error, because an interrupted change of a route or project leaves such containers too.
func (r *replacer) warnOfUnrelated(old []containers.Info) {
	for i, a := range old {
		for _, b := range old[i+1:] {
			if difference := describeDifference(a, b); difference != "" {
				r.printf("warning: %s and %s %s, and both will be replaced; if they are different applications, press "+
					"Ctrl-C and give each its own service name", a.Name, b.Name, difference)
				return
			}
		}
	}
}

// describeDifference returns why two containers seem to be different applications, or "" if they do not.
func describeDifference(a, b containers.Info) string {
	projectA, projectB := a.Labels[containers.ComposeProjectLabel], b.Labels[containers.ComposeProjectLabel]
	if projectA != "" && projectB != "" && projectA != projectB {
		return "belong to different Compose projects"
	}
	routesA, routesB := containers.RoutesOf(a.Labels), containers.RoutesOf(b.Labels)
	if len(routesA) == 0 || len(routesB) == 0 {
		return ""
	}
	for routeA := range routesA {
		for routeB := range routesB {
			if routeA.Host == routeB.Host {
				return ""
			}
		}
	}
	return "have no host in common"
}
