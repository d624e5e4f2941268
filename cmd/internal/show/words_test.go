package show

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestEndpointShowsTheServersConditionOrElseItsState(t *testing.T) {
	for want, h := range map[string]client.Host{
		"up, weight 0":                       {Condition: client.ConditionUp, State: "healthy", Cause: "it answers"},
		"failing: it answers, but half fail": {Condition: client.ConditionFailing, Cause: "it answers", Failing: "half fail"},
		"out: drained by ann":                {Condition: client.ConditionOut, State: "dead", Cause: "drained by ann"},
		// A 0.10.0 server sends no condition.
		"silent: kept by the guard": {State: "silent", Served: true, Cause: "kept by the guard"},
	} {
		if got := Endpoint(now, "web", h); !strings.HasSuffix(got, " "+want) {
			t.Errorf("got %q, want %q at its end", got, want)
		}
	}
}
