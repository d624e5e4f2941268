package api

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// newRigWithZones returns a rig in which "myservice" has three endpoints, two of them in zone a.
func newRigWithZones(t *testing.T) *rig {
	r := newRigWithThreeEndpoints(t)
	for i, zone := range []string{"a", "a", "b"} {
		r.registry.members[i].Endpoint.Locality = fleet.Locality{Region: "eu", Zone: zone}
	}
	return r
}

func TestDryRunOfAZoneDrainShowsItsEffectOnEachService(t *testing.T) {
	r := newRigWithZones(t)
	got := r.must(200, "PATCH", "/hosts?zone=a&dry_run=true", `{"state":"drain"}`).body
	if !strings.HasPrefix(got, `{"dry_run":true,"selector":{"zone":"a"},"of":2,"changes":[{"dry_run":true,"service":"myservice","served":{"before":3,"after":1},"of":3,`) {
		t.Errorf("the preview is %s, want myservice to go from 3 served endpoints to 1", got)
	}
	if list, _ := r.store.Active(); len(list) > 0 {
		t.Errorf("after a dry run the active overrides are %+v, want none", list)
	}
	r.openAPIChecker()(apiCall{409, "PATCH", "/hosts?region=eu&keep=1", `{"state":"drain"}`})
	r.must(200, "PATCH", "/hosts?region=eu&zone=a&keep=1", `{"state":"drain"}`)
}

func TestZoneDrainCanBeReadBackAndRevoked(t *testing.T) {
	r := newRigWithZones(t)
	got := r.must(200, "PATCH", "/hosts?zone=a", `{"state":"drain","expires_in":"1h","reason":"flood"}`).body
	if !strings.Contains(got, `"served":0,"of":2`) || !strings.Contains(got, `"override":{"id":`) {
		t.Errorf("the response is %s, want an override and 0 of 2 endpoints served", got)
	}
	hosts := r.must(200, "GET", "/edsservice/myservice", "").body
	if strings.Count(hosts, `"selector":{"zone":"a"}`) != 2 || strings.Count(hosts, "drained with zone=a by 127.0.0.1 until") != 2 || !strings.Contains(hosts, `"served":1,"of":3`) {
		t.Errorf("the service is %s, want 2 of 3 endpoints drained by the selector", hosts)
	}
	list, _ := r.store.Active()
	got = r.must(200, "DELETE", "/overrides/"+list[0].Key.ID()+"?wait=acked", "").body
	if !strings.Contains(got, `"selector":{"zone":"a"},"served":2,"of":2,"acked":true`) {
		t.Errorf("the revocation returns %s, want 2 of 2 endpoints served and acknowledged", got)
	}
}

func TestDrainWithAnEmptyOrMalformedEndpointSelectorReturns400(t *testing.T) {
	r := newRigWithZones(t)
	for _, query := range []string{"", "?zone=", "?tag=version", "?tag==2", "?ip=host", "?az=a"} {
		r.must(400, "PATCH", "/hosts"+query, `{"state":"drain"}`)
	}
}
