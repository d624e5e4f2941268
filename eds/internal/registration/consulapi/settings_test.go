package consulapi

import (
	"maps"
	"net/http"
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

func TestMetaKeyCannotDeclareALogin(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put("10.0.0.1:5000", "service/register", `{"Name":"web","Port":80}`)
		status, text := r.ask("10.0.0.1:5000", http.MethodPut, "service/register",
			`{"Name":"wiki","Port":81,"Meta":{"rollcall-forward-auth":"gate/check"}}`)
		if status != http.StatusBadRequest || !strings.Contains(text, "rollcall set SERVICE --forward-auth LOGIN/PATH") {
			r.Errorf("the response is %d %s", status, text)
		}
		if m := r.only(); m == nil || m.Service != "web" {
			r.Errorf("the endpoint is %+v, want only that of web", m)
		}
	})
}

func TestMetaKeyCanRequireALogin(t *testing.T) {
	withFixture(t, func(r *fixture) {
		r.put("10.0.0.1:5000", "service/register", `{"Name":"wiki","Port":81,"Meta":{"rollcall-forward-auth":"required"}}`)
		if m := r.only(); m == nil || !m.Settings.RequiresLogin() {
			r.Errorf("the endpoint is %+v, want it to require a login", m)
		}
	})
}
