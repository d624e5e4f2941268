package api

import (
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// withZones has three endpoints of "myservice", two of them in zone a.
func withZones(t *testing.T) *rig {
	r := withThree(t)
	for i, zone := range []string{"a", "a", "b"} {
		r.registry.members[i].Endpoint.Locality = fleet.Locality{Region: "eu", Zone: zone}
	}
	return r
}

func TestDrainOfAZoneIsPreviewedForEachService(t *testing.T) {
	r := withZones(t)
	got := r.must(200, "PATCH", "/hosts?zone=a&dry_run=true", `{"state":"drain"}`).body
	if !strings.HasPrefix(got, `{"dry_run":true,"selector":{"zone":"a"},"of":2,"changes":[{"dry_run":true,"service":"myservice","served":{"before":3,"after":1},"of":3,`) {
		t.Errorf("the preview is %s", got)
	}
	if list, _ := r.store.Active(); len(list) > 0 {
		t.Errorf("in force is %+v", list)
	}
	r.form()(answers{409, "PATCH", "/hosts?region=eu&keep=1", `{"state":"drain"}`})
	r.must(200, "PATCH", "/hosts?region=eu&zone=a&keep=1", `{"state":"drain"}`)
}

func TestDrainOfAZoneIsShownAndRevoked(t *testing.T) {
	r := withZones(t)
	got := r.must(200, "PATCH", "/hosts?zone=a", `{"state":"drain","expires_in":"1h","reason":"flood"}`).body
	if !strings.Contains(got, `"served":0,"of":2`) || !strings.Contains(got, `"override":{"id":`) {
		t.Errorf("the answer is %s", got)
	}
	hosts := r.must(200, "GET", "/edsservice/myservice", "").body
	if strings.Count(hosts, `"selector":{"zone":"a"}`) != 2 || strings.Count(hosts, "drained with zone=a by 127.0.0.1 until") != 2 || !strings.Contains(hosts, `"served":1,"of":3`) {
		t.Errorf("the service is %s", hosts)
	}
	list, _ := r.store.Active()
	got = r.must(200, "DELETE", "/overrides/"+list[0].Key.ID()+"?wait=acked", "").body
	if !strings.Contains(got, `"selector":{"zone":"a"},"served":2,"of":2,"acked":true`) {
		t.Errorf("the revocation is answered %s", got)
	}
}

func TestSelectionsThatMeanNothingAreRefused(t *testing.T) {
	r := withZones(t)
	for _, query := range []string{"", "?zone=", "?tag=version", "?tag==2", "?ip=host", "?az=a"} {
		r.must(400, "PATCH", "/hosts"+query, `{"state":"drain"}`)
	}
}
