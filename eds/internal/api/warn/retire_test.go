package warn

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
)

func TestAdviceOnLeftoversSparesOtherServicesAndFiles(t *testing.T) {
	for want, o := range map[string]override.Override{
		"keeps its split, which a later service would inherit; if that is not intended, remove it from the file that ci applies": {
			Key: override.Key{Service: "web", Endpoint: override.SplitKey}, Owner: "ci", Actor: "ci",
		},
		"set the route again without web": {Key: override.Key{Route: "a.test"}, To: []override.Target{{Service: "cart"}, {Service: "web"}}},
		"keeps its merge list":            {Key: override.Key{Service: "web"}, Mode: override.Merge},
	} {
		if got := AboutRetiredService("web", []override.Override{o}); len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("the warnings are %q, want %q", got, want)
		}
	}
}

func TestOverrideOfAProcessIsNotALeftover(t *testing.T) {
	o := override.Override{Service: "web", Endpoint: "1f0c8d52-6a3e-4b7d-9c41-5e2f7a80b913", State: override.Drain}
	if got := AboutRetiredService("web", []override.Override{o}); len(got) != 0 {
		t.Errorf("the warnings are %q, want none", got)
	}
}
