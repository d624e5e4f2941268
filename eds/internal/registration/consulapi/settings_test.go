package consulapi

import (
	"maps"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestMetaKeyThatResemblesASettingIsATagAndIsLogged(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put("10.0.0.1:5000", "service/register",
			`{"Name":"web","Port":80,"Meta":{"rollcall-interval":"5s","rollcall-owner":"ann","rollcall-sticky":"true"}}`)
		m, wantTags := r.only(), map[string]string{"rollcall-interval": "5s", "rollcall-owner": "ann"}
		if m == nil || m.Settings != (fleet.HTTPSettings{Sticky: "true"}) || !maps.Equal(m.Endpoint.Tags, wantTags) {
			r.Errorf("the endpoint is %+v", m)
		}
		if log := r.log.String(); !strings.Contains(log, "key=rollcall-interval setting=rollcall-internal") ||
			strings.Contains(log, "rollcall-owner") || strings.Contains(log, "rollcall-sticky") {
			r.Errorf("the log is %s", log)
		}
	})
}
