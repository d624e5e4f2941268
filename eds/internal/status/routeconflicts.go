package status

import (
	"fmt"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// routeConflictText says why a claim was not granted, and whether a restart would change that. The remedy is in the text
// instead of in the finding's command, because rollcall cannot know which of the two services should have the route.
func routeConflictText(c route.Conflict) string {
	text := fmt.Sprintf("%s was not granted the route %s: %s", c.Service, c.Route, sanitize.Clean(c.Reason))
	if !c.IsNextInLine {
		return text
	}
	args := shellword.Join([]string{c.Route.String(), c.HeldBy})
	if strings.HasPrefix(c.HeldBy, "-") {
		args = "-- " + args // Members choose their own service names, which must not be read as flags.
	}
	return text + fmt.Sprintf("; %s takes over and keeps the route as soon as no copy of %s is running, as in a restart; "+
		"to prevent that, run `rollcall route set %s`", c.Service, c.HeldBy, args)
}
