package assignment

import (
	"maps"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

// Likewise, the string form of the canary flag is included only when "canary" is a subset key.
func TestLBMetadataIncludesZoneAndRegionOnlyWhenTheyAreSubsetKeys(t *testing.T) {
	h := WrapEndpoints(registrytest.Varied().Endpoints)[0] // This endpoint is a canary in us-b.
	for _, tt := range []struct {
		sets [][]string
		want map[string]any
	}{
		{nil, map[string]any{"canary": true, "stage": "prod", "version": "2"}},
		{[][]string{{"version"}}, map[string]any{"canary": true, "stage": "prod", "version": "2"}},
		{[][]string{{"version", "canary"}}, map[string]any{"canary": true, "stage": "prod", "version": "2", "x-rollcall-tag-canary": "true"}},
		{[][]string{{"az"}, {"region"}}, map[string]any{"canary": true, "stage": "prod", "version": "2", "az": "us-b", "region": "us"}},
	} {
		lb := lbEndpoint(h, KeysOf(tt.sets)).GetMetadata().GetFilterMetadata()["envoy.lb"]
		if got := lb.AsMap(); !maps.Equal(got, tt.want) {
			t.Errorf("the subset keys %q produce the unexpected metadata %s", tt.sets, protojson.Format(lb))
		}
	}
}
