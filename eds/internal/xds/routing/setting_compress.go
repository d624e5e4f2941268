package routing

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// compress turns on the compression of a route's responses, if the settings ask for it. Only HTTPS listeners have the
// filter, and the others ignore this.
func (bld *builder) compress(envoyRoute *routev3.Route, settings fleet.HTTPSettings) {
	if settings.Compresses() {
		bld.EnableCompression(envoyRoute)
	}
}
