package consulapi

import "testing"

func TestCauseOfAnEndpointInMaintenanceGivesTheReason(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put(one, "service/register", `{"Name":"web","Port":80,"Check":{"TTL":"1h"}}`)
		for _, step := range [][2]string{
			{"service/maintenance/web?enable=true", "in maintenance"},
			{"service/maintenance/web?enable=true&reason=new+disk", "in maintenance: new disk"},
			{"service/maintenance/web?enable=false", "its Consul check is critical"},
		} {
			r.put(one, step[0], "")
			svc, _ := r.decide().Find("web")
			if got := svc.Cause(svc.Endpoints[0]); got != step[1] {
				t.Errorf("after %s, the cause is %q, want %q", step[0], got, step[1])
			}
		}
	})
}
