package replace

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agent/containers"
	"github.com/rollcall-fleet/rollcall/internal/config/shellword"
	"github.com/rollcall-fleet/rollcall/internal/util/sanitize"
)

// droppedRoutes holds the routes that old containers claim and their replacement does not. Dropping
// a route is not an error, because scripts also do it on purpose.
type droppedRoutes map[fleet.Route]droppedRoute

type droppedRoute struct {
	service string
	added   []fleet.Route // The routes that only the replacement claims, which reveal a typo or its correction.
}

func findDroppedRoutes(old []containers.Info, fresh containers.Info) droppedRoutes {
	claimed := make(map[fleet.Route]string)
	for _, c := range old {
		maps.Copy(claimed, containers.RoutesOf(c.Labels))
	}
	var added []fleet.Route
	for route := range containers.RoutesOf(fresh.Labels) {
		if _, isKept := claimed[route]; !isKept {
			added = append(added, route)
		}
		delete(claimed, route)
	}
	dropped := make(droppedRoutes)
	for route, service := range claimed {
		dropped[route] = droppedRoute{service, added}
	}
	return dropped
}

// describe returns the predicate of a sentence, which ends with the commands that restore the routes. The agent does not
// know the operators' routes, so the text cannot say whether callers are affected.
func (d droppedRoutes) describe() string {
	var names, commands, added []string
	for _, route := range slices.SortedFunc(maps.Keys(d), fleet.Route.Compare) {
		names = append(names, route.String())
		commands = append(commands, "rollcall route set "+shellword.Join([]string{route.String(), d[route].service}))
		for _, other := range d[route].added {
			added = append(added, other.String())
		}
	}
	change := strings.Join(names, ", ")
	if len(added) > 0 {
		slices.Sort(added)
		change += " and claims " + strings.Join(slices.Compact(added), ", ") + " instead"
	}
	noun := "route"
	if len(d) > 1 {
		noun = "routes"
	}
	return fmt.Sprintf("drops the %s %s; unless you meant that or have set the %[1]s already, run this on an EDS server: %[3]s",
		noun, change, strings.Join(commands, " && "))
}

// warnOfDroppedRoutes includes the routes of the surplus containers, which have no step of their own.
func (r *replacer) warnOfDroppedRoutes(old, fresh containers.Info, stepPrefix string) {
	dropped := findDroppedRoutes(append([]containers.Info{old}, r.plan.surplus...), fresh)
	if len(dropped) == 0 {
		return
	}
	if r.dropped == nil {
		r.dropped = make(map[string]droppedRoutes)
	}
	r.dropped[old.ID] = dropped
	r.printf("%s warning: %s %s", stepPrefix, fresh.Name, dropped.describe())
}

// repeatDroppedRoutes ends the output with the routes that the run has dropped, leaving out the steps that were undone.
// If the run has an error, the warning becomes its last line, because the caller prints the error last.
func (r *replacer) repeatDroppedRoutes(err error) error {
	dropped := make(droppedRoutes)
	for _, s := range r.done {
		maps.Copy(dropped, r.dropped[s.old.ID])
	}
	if r.keptFor != "" {
		maps.Copy(dropped, r.dropped[r.keptFor])
	}
	if len(dropped) == 0 {
		return err
	}
	warning := "warning: this update " + dropped.describe()
	if err != nil {
		return fmt.Errorf("%w\n%s", err, sanitize.Clean(warning))
	}
	r.printf("%s", warning)
	return nil
}
