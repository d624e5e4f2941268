package assignment

import (
	"slices"
	"strconv"

	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// Keys records which built-in endpoint fields requests can select on, in the same way as they select on tags. A field
// is copied into the endpoint's metadata only if it is configured as a subset key, which keeps assignments small.
type Keys struct{ zone, region, canary bool }

// KeysOf returns the built-in fields that appear in any of the sets of subset keys.
func KeysOf(sets [][]string) Keys {
	names := slices.Concat(sets...)
	return Keys{slices.Contains(names, "az"), slices.Contains(names, "region"), slices.Contains(names, "canary")}
}

// addTo copies the selected fields of an endpoint into its load balancing metadata.
func (k Keys) addTo(lb map[string]*structpb.Value, ep Endpoint) {
	if k.zone && ep.Locality.Zone != "" {
		lb["az"] = structpb.NewStringValue(ep.Locality.Zone)
	}
	if k.region && ep.Locality.Region != "" {
		lb["region"] = structpb.NewStringValue(ep.Locality.Region)
	}
	if k.canary {
		lb[envoyconfig.HeaderKey("canary")] = structpb.NewStringValue(strconv.FormatBool(ep.Canary))
	}
}
