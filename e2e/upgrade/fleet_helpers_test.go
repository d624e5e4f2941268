package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness/mixed"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// registerByHTTP registers a new application at an EDS server or an agent.
func registerByHTTP(f *mixed.Fleet, api *localfleet.API) mixed.Endpoint {
	f.T.Helper()
	app := f.AddUnregisteredApp()
	path := scenarios.RegistrationPath(f.Service, localfleet.LoopbackAddr(app.Port))
	f.RequestAt(api, http.MethodPut, path, "")
	return mixed.Endpoint{Upstream: app, Deregister: func() {
		var result client.Deregistration
		must.NoError(f.T, json.Unmarshal([]byte(f.RequestAt(api, http.MethodDelete, path+"?wait=acked", "")), &result))
		if !result.Acked {
			f.T.Errorf("DELETE %s was not acknowledged: %s", path, result.Behind)
		}
		app.Kill()
	}}
}

// registerByConsul registers a new application through the Consul API of an EDS server or an agent.
func registerByConsul(f *mixed.Fleet, api *localfleet.API) mixed.Endpoint {
	f.T.Helper()
	app := f.AddUnregisteredApp()
	definition := fmt.Sprintf(`{"Name":%q,"ID":%q,"Port":%d,"Check":{"TTL":"1h"}}`, f.Service, app.ID, app.Port)
	f.RequestAt(api, http.MethodPut, "/v1/agent/service/register", definition)
	f.RequestAt(api, http.MethodPut, "/v1/agent/check/pass/service:"+app.ID, "")
	return mixed.Endpoint{Upstream: app, Deregister: func() {
		f.RequestAt(api, http.MethodPut, "/v1/agent/service/deregister/"+app.ID, "")
		app.Kill()
	}}
}
