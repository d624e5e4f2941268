package containers

import "github.com/rollcall-fleet/rollcall/fleet"

// RoutesOf returns the routes that a container's labels claim, each with its service, even if other labels have mistakes.
func RoutesOf(labels map[string]string) map[fleet.Route]string {
	if !wantsRegistration(labels) {
		return nil
	}
	var c container
	c.Config.Labels = labels
	routes := make(map[fleet.Route]string)
	for section, fields := range groupLabels(labels) {
		spec, _ := parseServiceLabels(&c, section, fields)
		for _, route := range spec.Routes {
			if spec.Service != "" {
				routes[route] = spec.Service
			}
		}
	}
	return routes
}
