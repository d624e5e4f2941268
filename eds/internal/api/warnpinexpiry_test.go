package api

import (
	"net/http"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestPinWithAnExpiryGetsAWarningIfNoEndpointWouldBeInServiceAfterwards(t *testing.T) {
	const (
		pin     = "/edsservice/myservice"
		list    = `{"hosts":[{"ip_address":"127.0.0.1","port":8081}]}`
		outage  = "and as things stand no endpoint will be in service afterwards"
		drained = outage + " (127.0.0.1:8082 is healthy, but drained"
	)
	// The pinned endpoint fails its health check, so only the one on port 8082 can take over.
	newPinRig := func(t *testing.T, successor fleet.Health) *rig {
		r := newRigWithThreeEndpoints(t)
		for _, m := range r.registry.members {
			m.Endpoint.Health = fleet.Unhealthy
		}
		r.registry.members[1].Endpoint.Health = successor
		r.registry.members[1].Endpoint.Locality.Zone = "z2"
		return r
	}
	for name, tt := range map[string]struct {
		successor               fleet.Health
		drainPath, drain, query string
		want                    string
	}{
		"an endpoint is healthy":    {fleet.Healthy, "", "", "?expires_in=1h", ""},
		"none is healthy":           {fleet.Unhealthy, "", "", "?expires_in=1h", "the pin of myservice expires in 1h, " + outage + ": bring one"},
		"the pin is permanent":      {fleet.Unhealthy, "", "", "", ""},
		"a drain is permanent":      {fleet.Healthy, hostsOfService + "8082", drainPatch, "?expires_in=1h", drained},
		"a drain outlasts the pin":  {fleet.Healthy, hostsOfService + "8082", `{"state":"drain","expires_in":"2h"}`, "?expires_in=1h", drained},
		"a drain ends earlier":      {fleet.Healthy, hostsOfService + "8082", `{"state":"drain","expires_in":"10m"}`, "?expires_in=1h", ""},
		"a zone stays drained":      {fleet.Healthy, "/hosts?zone=z2", drainPatch, "?expires_in=1h", drained},
		"a zone's drain ends first": {fleet.Healthy, "/hosts?zone=z2", `{"state":"drain","expires_in":"10m"}`, "?expires_in=1h", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPinRig(t, tt.successor)
			if tt.drain != "" {
				r.must(http.StatusOK, "PATCH", tt.drainPath, tt.drain)
			}
			r.assertWarning("PUT", pin+tt.query, list, tt.want)
		})
	}
	t.Run("the pinned address is drained", func(t *testing.T) {
		r := newPinRig(t, fleet.Unhealthy)
		r.must(http.StatusOK, "PATCH", hostsOfService+"8081", drainPatch)
		r.assertWarning("PUT", pin+"?expires_in=1h", list, "the pin serves none yet either")
	})
	t.Run("in a file", func(t *testing.T) {
		until := time.Now().Add(time.Hour).UTC()
		file := `{"services":{"myservice":{"pin":{"hosts":["127.0.0.1:8081"],"until":"` + until.Format(time.RFC3339) + `"}}}}`
		newPinRig(t, fleet.Unhealthy).assertWarning("PUT", ownFile, file, "expires at "+until.Format(time.DateTime)+" UTC, "+outage)
	})
	t.Run("the server has not found all endpoints yet", func(t *testing.T) {
		r := newPinRig(t, fleet.Unhealthy)
		r.registry.settled = false
		r.assertWarning("PUT", pin+"?expires_in=1h", list, "")
	})
}
