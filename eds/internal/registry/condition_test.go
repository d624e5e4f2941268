package registry

import (
	"testing"

	"github.com/rollcall-fleet/rollcall/client"
)

func TestAnEndpointIsUpFailingDownOrOut(t *testing.T) {
	for _, tt := range []struct {
		state              string
		served             bool
		causeCode          string
		hasFailingRequests bool
		want               client.Condition
	}{
		{"healthy", true, "", false, client.ConditionUp},
		{"unprobed", true, "", false, client.ConditionUp},
		{"healthy", true, "", true, client.ConditionFailing},
		{"silent", true, "", false, client.ConditionFailing},
		{"dead", true, "", false, client.ConditionFailing},
		{"lying", true, "", false, client.ConditionFailing},
		{"contradicted", true, "", false, client.ConditionFailing},
		{"dead", false, "", false, client.ConditionDown},
		{"unhealthy", false, "", false, client.ConditionDown},
		{"refusing", false, "", false, client.ConditionDown},
		{"hanging", false, "", false, client.ConditionDown},
		{"silent", false, "", false, client.ConditionDown},
		{"lying", false, "", false, client.ConditionDown},
		{"damped", false, "", false, client.ConditionDown},
		{"refused", false, "", false, client.ConditionDown},
		{"healthy", false, "", false, client.ConditionOut},
		{"dead", false, "drained", false, client.ConditionOut},
		{"dead", false, "excluded", false, client.ConditionOut},
		{"unhealthy", false, "maintenance", false, client.ConditionOut},
		{"dead", false, "not_in_list", false, client.ConditionOut},
		{"dead", false, "state", false, client.ConditionDown},
		{"dead", false, "a_later_code", false, client.ConditionDown},
		{"draining", false, "", false, client.ConditionOut},
		{"left", false, "", false, client.ConditionOut},
		{"unknown", false, "", false, client.ConditionOut},
	} {
		if got := ConditionOf(tt.state, tt.served, tt.causeCode, tt.hasFailingRequests); got != tt.want {
			t.Errorf("%+v is %q", tt, got)
		}
	}
}
