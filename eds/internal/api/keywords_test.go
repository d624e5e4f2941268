package api

import (
	"net/http"
	"strings"
	"testing"
)

func TestEnumValuesInRequestsAreStoredInLowerCase(t *testing.T) {
	r := newRig(t)
	r.mustRegister(registerPath+"?hold=FALSE", `{"health":"TCP","protocol":"H2"}`)
	r.must(http.StatusOK, http.MethodPatch, "/edsservice/shop?wait=ACKED&ahead=tRue",
		`{"near":"ZONE","lb_policy":"Ring_Hash","protocol":"HTTP1","aperture":"Off"}`)
	r.must(http.StatusOK, http.MethodPatch, "/edsservice/shop/hosts/127.0.0.1:9000?dry_run=fAlse",
		`{"state":"Exclude","reason":"Disk"}`)
	r.must(http.StatusOK, http.MethodPatch, "/hosts?tag=canary=TRUE", `{"state":"DRAIN"}`)
	overrides := r.must(http.StatusOK, http.MethodGet, "/overrides", "").body
	for _, want := range []string{
		`"near":"zone"`, `"lb_policy":"ring_hash"`, `"protocol":"http1"`, `"aperture":"off"`,
		`"state":"exclude"`, `"state":"drain"`, `"tag.canary":"true"`, `"reason":"Disk"`,
	} {
		if !strings.Contains(overrides, want) {
			t.Errorf("%s is missing from %s", want, overrides)
		}
	}
}
