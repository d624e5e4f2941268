package status

import (
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

func describeRouteConflict(c route.Conflict) string {
	return fmt.Sprintf("%s was not granted the route %s: %s", c.Service, c.Route, sanitize.Clean(c.Reason))
}

// adviseOnRouteConflict says whether a restart would change who has the route. The remedy is in the advice instead of in
// the finding's command, because rollcall cannot know which of the two services should have the route.
func adviseOnRouteConflict(c route.Conflict) string {
	if !c.IsNextInLine {
		return ""
	}
	return fmt.Sprintf("%s serves the route while no copy of %s is running, and keeps it after %.0f minutes; "+
		"to settle this, remove one of the claims, or run either `%s` or `%s`",
		c.Service, c.HeldBy, route.ReservedFor.Minutes(), routeSetCommand(c, c.HeldBy), routeSetCommand(c, c.Service))
}

func describeStandIn(c route.Conflict) string {
	return fmt.Sprintf("%s serves the route %s while no copy of %s is running, and keeps it unless %[3]s returns within "+
		"%.0[4]f minutes of its stop", c.Service, c.Route, c.HeldBy, route.ReservedFor.Minutes())
}

// routeSetCommand returns the command that gives the route of c to a service.
func routeSetCommand(c route.Conflict, service string) string {
	args := shellword.Join([]string{c.Route.String(), service})
	if strings.HasPrefix(service, "-") {
		args = "-- " + args // Members choose their own service names, which must not be read as flags.
	}
	return "rollcall route set " + args
}
