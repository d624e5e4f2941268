package peers

import (
	"fmt"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestDigestHasTagsAsEarlierReleasesWriteThem(t *testing.T) {
	for _, e := range []fleet.Endpoint{
		{Canary: true},
		{Locality: fleet.Locality{Region: "süd", Zone: `"a"`}, Tags: map[string]string{}},
		{Tags: map[string]string{"b": `\`, "a": "", "B": "x y~", "\x7f": "\n\xff"}},
	} {
		want := fmt.Sprintf("%q%q%t%q", e.Locality.Region, e.Locality.Zone, e.Canary, e.Tags)
		if got := appendAttributes(nil, &registry.Endpoint{Endpoint: e}); string(got) != want {
			t.Errorf("it has %s, want %s", got, want)
		}
	}
}
