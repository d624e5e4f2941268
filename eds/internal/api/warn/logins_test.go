package warn

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override/route"
)

// Once any service has a login, every write and every dry run looks for opened routes.
func TestUnchangedRoutesAreNotSearchedForLostLogins(t *testing.T) {
	services := make([]route.Service, 1000)
	for i := range services {
		services[i] = route.Service{Name: fmt.Sprintf("s%03d", i), Alive: true}
	}
	before := route.Resolve(route.Input{Services: services})
	after := route.Resolve(route.Input{Services: services, Previous: before})
	opened := make(map[string][]string)
	if allocations := testing.AllocsPerRun(5, func() { findOpenedRoutes(opened, before, after) }); allocations > 0 {
		t.Errorf("comparing %d unchanged routes took %.0f allocations, want none", len(before.Rules), allocations)
	}
}
