package routing

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// setTimeout limits the duration of a route's requests. Without the setting, the timeout is an explicit zero, because
// Envoy's default is 15 s.
func setTimeout(envoyRoute *routev3.Route, settings fleet.HTTPSettings) {
	envoyRoute.GetRoute().Timeout = durationpb.New(settings.Timeout())
}
