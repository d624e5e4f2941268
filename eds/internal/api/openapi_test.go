package api

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"
	"github.com/getkin/kin-openapi/routers/gorillamux"
	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// parsedOpenAPI returns the OpenAPI document and a router for its paths. Tests must not modify them.
var parsedOpenAPI = sync.OnceValues(func() (doc *openapi3.T, router routers.Router) {
	doc, err := openapi3.NewLoader().LoadFromData(openAPI)
	if err != nil {
		panic(err)
	}
	doc.Servers = nil // The router requires absolute server URLs.
	if router, err = gorillamux.NewRouter(doc); err != nil {
		panic(err)
	}
	return doc, router
})

func TestOpenAPIDocumentIsValid(t *testing.T) {
	doc, _ := parsedOpenAPI()
	if err := doc.Validate(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestOpenAPIDescribesTheHeaderThatListsTheEDSServers(t *testing.T) {
	doc, _ := parsedOpenAPI()
	status := doc.Paths.Find("/status").Get
	if status.Parameters.GetByInAndName(openapi3.ParameterInHeader, fleet.ServersHeader) == nil {
		t.Errorf("GET /status lacks the request header %s", fleet.ServersHeader)
	}
	if status.Responses.Status(http.StatusOK).Value.Headers[fleet.ServersHeader] == nil {
		t.Errorf("GET /status lacks the response header %s", fleet.ServersHeader)
	}
}

// The pages of the console are not in the document, nor is HEAD, which every GET supports.
func TestOpenAPIAndTheRouterHaveTheSameRoutes(t *testing.T) {
	var routed, documented []string
	pattern := regexp.MustCompile(`\{(\w+):[^}]*\}`)
	err := newRouter(newRig(t).opts).Walk(func(route *mux.Route, _ *mux.Router, _ []*mux.Route) error {
		path, err := route.GetPathTemplate()
		if err != nil {
			return err
		}
		methods, err := route.GetMethods()
		if err != nil {
			return err
		}
		for _, method := range methods {
			if path != "/" && path != "/api" && !strings.HasPrefix(path, "/console/") && !strings.HasPrefix(path, "/api/") && method != http.MethodHead {
				routed = append(routed, method+" "+pattern.ReplaceAllString(path, "{$1}"))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	doc, _ := parsedOpenAPI()
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			documented = append(documented, method+" "+path)
		}
	}
	slices.Sort(routed)
	slices.Sort(documented)
	if !slices.Equal(routed, documented) {
		t.Errorf("routed:\n%s\ndocumented:\n%s", strings.Join(routed, "\n"), strings.Join(documented, "\n"))
	}
}

// apiCall is a request and the status that it should get.
type apiCall struct {
	status             int
	method, path, body string
}

func TestResponsesConformToOpenAPI(t *testing.T) {
	r := newRig(t)
	check := r.openAPIChecker()
	const poll = `{"node":{"id":"n"},"resource_names":["myservice"]}`
	tooLong := strings.Repeat(" ", maxBody+1)
	for _, step := range []apiCall{
		{200, "GET", "/edsservice", ""},
		{200, "GET", "/edsservice/myservice", ""},
		{200, "GET", "/prometheus/sd", ""},
		{400, "GET", "/prometheus/sd?x=1", ""},
		{404, "GET", "/edsservice/unknown", ""},
		{201, "POST", "/edsservice/myservice", payload},
		{409, "POST", "/edsservice/myservice", payload},
		{400, "POST", "/edsservice/myservice", `{}`},
		{413, "POST", "/edsservice/myservice", tooLong},
		{200, "GET", "/edsservice/myservice", ""},
		{200, "GET", "/edsservice", ""},
		{200, "PUT", "/edsservice/myservice", payload},
		{200, "PUT", "/edsservice/myservice", `{"hosts":[]}`},
		{200, "PUT", "/edsservice/myservice?reason=why&until=" + time.Now().Add(time.Hour).UTC().Format(time.RFC3339), payload},
		{404, "PUT", "/edsservice/unknown", payload},
		{400, "PUT", "/edsservice/myservice", `{}`},
		{413, "PUT", "/edsservice/myservice", tooLong},
		{200, "PATCH", hostByID, `{"state":"drain","tags":{"az":"x","canary":true},"expires_in":"1h","reason":"why"}`},
		{200, "PATCH", "/edsservice/myservice/hosts/10.0.0.9:80", `{"load_balancing_weight":5}`},
		{400, "PATCH", hostByID, `{"state":"off"}`},
		{413, "PATCH", hostByID, tooLong},
		{404, "PATCH", "/edsservice/other/hosts/" + memberID.String(), `{"state":"drain"}`},
		{200, "GET", hostByID, ""},
		{400, "GET", "/edsservice/myservice/hosts/x", ""},
		{404, "GET", "/edsservice/myservice/hosts/10.0.0.8:80", ""},
		{200, "GET", "/edsservice/myservice", ""},
		{200, "PATCH", "/edsservice/myservice", `{"protocol":"h2","lb_policy":"random","near":"zone","warmup":"60s"}`},
		{200, "PATCH", "/edsservice/myservice", `{"sticky":true,"request_timeout":"2m","retry_on":[502,503]}`},
		{200, "PATCH", "/edsservice/myservice?dry_run=true", `{"protocol":null,"near":null,"sticky":null}`},
		{200, "GET", "/settings/myservice", ""},
		{400, "GET", "/settings/myservice?x=1", ""},
		{404, "GET", "/settings/unknown", ""},
		{200, "GET", "/edsservice/myservice", ""},
		{404, "PATCH", "/edsservice/unknown", `{"protocol":"h2"}`},
		{400, "PATCH", "/edsservice/myservice", `{"protocol":"h3"}`},
		{400, "PATCH", "/edsservice/myservice", `{"near":"here"}`},
		{400, "PATCH", "/edsservice/myservice", `{"warmup":"soon"}`},
		{200, "PATCH", "/edsservice/myservice?dry_run=true", `{"aperture":"off"}`},
		{200, "PATCH", "/edsservice/myservice", `{"aperture":1000}`},
		{400, "PATCH", "/edsservice/myservice", `{"aperture":2}`},
		{400, "PATCH", "/edsservice/myservice", `{"aperture":-1}`},
		{400, "PATCH", "/edsservice/myservice", `{"aperture":true}`},
		{413, "PATCH", "/edsservice/myservice", tooLong},
		{200, "PATCH", "/hosts?zone=a&tag=version%3D2", `{"state":"drain","expires_in":"1h"}`},
		{200, "PATCH", "/hosts?ip=127.0.0.1&dry_run=true", `{"state":"drain"}`},
		{200, "GET", "/overrides", ""},
		{200, "PATCH", "/hosts?zone=a&tag=version%3D2", `{"state":null}`},
		{400, "PATCH", "/hosts?zone=a", `{"state":"force"}`},
		{413, "PATCH", "/hosts?zone=a", tooLong},
		{200, "PUT", "/edsservice/myservice/split?expires_in=1h", `{"tag":"version","shares":{"2":0.5},"rest":99.5}`},
		{200, "PUT", "/edsservice/myservice/split?dry_run=true", `{"tag":"version","shares":{"2":100},"overflow":true}`},
		{400, "PUT", "/edsservice/myservice/split", `{"tag":"version","shares":{"2":5}}`},
		{404, "PUT", "/edsservice/unknown/split", `{"tag":"version","shares":{"2":100}}`},
		{413, "PUT", "/edsservice/myservice/split", tooLong},
		{200, "GET", "/edsservice/myservice", ""},
		{200, "GET", "/overrides", ""},
		{404, "PATCH", "/edsservice/myservice/split", `{"ramp":"pause"}`},
		{200, "PUT", "/edsservice/myservice/split", `{"tag":"version","shares":{"v2":100},"rest":0,"ramp":[{"share":5,"for":"10m"},{"share":100}],"abort_on":["guard"]}`},
		{200, "GET", "/edsservice/myservice", ""},
		{400, "PATCH", "/edsservice/myservice/split", `{"ramp":"on"}`},
		{200, "PATCH", "/edsservice/myservice/split?reason=wait", `{"ramp":"pause"}`},
		{200, "PATCH", "/edsservice/myservice/split", `{"ramp":"back"}`},
		{409, "PATCH", "/edsservice/myservice/split", `{"ramp":"go"}`},
		{413, "PATCH", "/edsservice/myservice/split", tooLong},
		{200, "GET", "/audit", ""},
		{204, "DELETE", "/edsservice/myservice/split?reason=done", ""},
		{404, "DELETE", "/edsservice/myservice/split", ""},
		{200, "PUT", "/routes/shop.example.org?prefix=/api&expires_in=1h", `{"service":"myservice"}`},
		{200, "PUT", "/routes/shop.example.org?ahead=true", `{"services":{"myservice":95,"next":5}}`},
		{200, "PUT", "/routes/shop.example.org?dry_run=true", `{"service":"myservice"}`},
		{400, "PUT", "/routes/shop.example.org", `{}`},
		{404, "PUT", "/routes/shop.example.org", `{"service":"unknown"}`},
		{413, "PUT", "/routes/shop.example.org", tooLong},
		{200, "GET", "/routes", ""},
		{400, "GET", "/routes?service=a", ""},
		{200, "DELETE", "/routes/shop.example.org?dry_run=true", ""},
		{204, "DELETE", "/routes/shop.example.org", ""},
		{404, "DELETE", "/routes/shop.example.org", ""},
		{400, "DELETE", "/routes/shop:80", ""},
		{200, "GET", "/overrides", ""},
		{400, "GET", "/overrides?host=x", ""},
		{200, "GET", "/overrides/" + (override.Key{Service: "myservice"}).ID(), ""},
		{404, "GET", "/overrides/0000000000000000", ""},
		{204, "DELETE", "/overrides/" + (override.Key{Service: "myservice", Endpoint: "10.0.0.9:80"}).ID(), ""},
		{404, "DELETE", "/overrides/0000000000000000", ""},
		{204, "DELETE", hostByID, ""},
		{404, "DELETE", hostByID, ""},
		{200, "GET", "/audit?since=24h&limit=3", ""},
		{400, "GET", "/audit?since=yesterday", ""},
		{200, "GET", "/history?service=myservice&host=127.0.0.1:8081&since=24h&limit=10", ""},
		{400, "GET", "/history?since=yesterday", ""},
		{200, "GET", "/timeline", ""},
		{200, "GET", "/timeline?service=myservice&since=8h", ""},
		{400, "GET", "/timeline?since=yesterday", ""},
		{204, "DELETE", "/edsservice/myservice?temporary=true", ""},
		{204, "DELETE", "/edsservice/myservice", ""},
		{404, "DELETE", "/edsservice/myservice", ""},
		{200, "PUT", "/declared/127.0.0.1", `{"services":{"myservice":{"near":"zone","split":{"tag":"version","shares":{"2":100}},"hosts":{"10.0.0.9:80":{"state":"drain"}}}},"routes":{"a.test":"myservice"}}`},
		{200, "GET", "/declared", ""},
		{200, "GET", "/declared/127.0.0.1", ""},
		{400, "GET", "/declared?all", ""},
		{400, "GET", "/declared/127.0.0.1?all", ""},
		{200, "PUT", "/declared/127.0.0.1?dry_run=true&force=true", `{"services":{"myservice":{"near":"region"}}}`},
		{200, "PUT", "/declared/127.0.0.1?import=true", `{}`},
		{200, "POST", "/diff/127.0.0.1", `{"services":{"myservice":{"near":"region"}}}`},
		{400, "POST", "/diff/127.0.0.1?force=true", `{}`},
		{413, "POST", "/diff/127.0.0.1", tooLong},
		{200, "PUT", "/declared/127.0.0.1", `{}`},
		{400, "PUT", "/declared/127.0.0.1", `{"services":{"myservice":{"nera":"region"}}}`},
		{403, "PUT", "/declared/ci", `{}`},
		{413, "PUT", "/declared/127.0.0.1", tooLong},
		{200, "GET", "/guards", ""},
		{404, "DELETE", "/guards/myservice", ""},
		{200, "GET", "/members", ""},
		{200, "POST", "/v3/discovery:endpoints", poll},
		{400, "POST", "/v3/discovery:endpoints", `{`},
		{413, "POST", "/v3/discovery:endpoints", tooLong},
		{200, "POST", "/v2/discovery:endpoints", poll},
		{400, "POST", "/v2/discovery:endpoints", `{`},
		{413, "POST", "/v2/discovery:endpoints", tooLong},
		{200, "GET", "/v1/registration/myservice", ""},
		{200, "GET", "/v1/registration/unknown", ""},
		{200, "GET", "/clients", ""},
		{200, "GET", "/clients?node=envoy-1&service=myservice", ""},
		{400, "GET", "/clients?name=envoy-1", ""},
		{204, "PUT", "/clients/certificates", `{"node":"n","listener":"0.0.0.0:443","problems":[{"name":"a.crt","text":"it ended"}]}`},
		{400, "PUT", "/clients/certificates", `{"problems":1}`},
		{413, "PUT", "/clients/certificates", tooLong},
		{200, "GET", "/setup", ""},
		{400, "GET", "/setup?all", ""},
		{200, "GET", "/status", ""},
		{400, "GET", "/status?all", ""},
		{200, "GET", "/overview", ""},
		{200, "GET", "/overview?service=myservice", ""},
		{400, "GET", "/overview?zone=a", ""},
		{404, "GET", "/overview?service=unknown", ""},
		{400, "POST", "/dismissals", `{}`},
		{404, "POST", "/dismissals", `{"kind":"refusing"}`},
		{200, "GET", "/verdict", ""},
		{400, "GET", "/verdict?all", ""},
		{200, "GET", "/why/myservice/127.0.0.1:8081", ""},
		{400, "GET", "/why/myservice/x", ""},
		{200, "GET", "/requests/myservice/127.0.0.1:8081", ""},
		{400, "GET", "/requests/myservice/x", ""},
		{404, "GET", "/requests/myservice/10.0.0.8:80", ""},
		{404, "GET", "/why/myservice/10.0.0.8:80", ""},
		{200, "GET", "/servers/" + otherID.String() + "/clients", ""},
		{200, "DELETE", "/servers/" + otherID.String() + "/x", ""},
		{400, "GET", "/servers/x/clients", ""},
		{404, "GET", "/servers/" + otherID.String() + "/members", ""},
		{404, "GET", "/servers/" + memberID.String() + "/clients", ""},
		{502, "GET", "/servers/" + otherID.String() + "/guards", ""},
		{200, "GET", "/healthz", ""},
		{200, "GET", "/readyz", ""},
		{200, "GET", "/metrics", ""},
		{200, "GET", "/openapi.yaml", ""},
	} {
		check(step)
	}
	var polled struct {
		Version string `json:"version_info"`
	}
	if err := json.Unmarshal([]byte(r.must(200, "POST", "/v3/discovery:endpoints", poll).body), &polled); err != nil {
		t.Fatal(err)
	}
	again := fmt.Sprintf(`{"version_info":%q,%s`, polled.Version, poll[1:])
	check(apiCall{304, "POST", "/v3/discovery:endpoints", again})
	check(apiCall{304, "POST", "/v2/discovery:endpoints", again})
}

func TestResponsesConformToOpenAPIBeforeGossipHasSettled(t *testing.T) {
	r := newRig(t)
	r.registry.settled = false
	r.discovery.Update(r.registry.Snapshot())
	check := r.openAPIChecker()
	const poll = `{"node":{"id":"n"},"resource_names":["myservice"]}`
	for _, step := range []apiCall{
		{503, "GET", "/readyz", ""},
		{503, "GET", "/edsservice/unknown", ""},
		{503, "GET", "/overview?service=unknown", ""},
		{503, "PUT", "/edsservice/unknown", payload},
		{503, "PATCH", "/edsservice/myservice/hosts/00000000-0000-4000-8000-000000000000", `{"state":"drain"}`},
		{503, "POST", "/v3/discovery:endpoints", poll},
		{503, "POST", "/v2/discovery:endpoints", poll},
		{503, "GET", "/v1/registration/myservice", ""},
	} {
		check(step)
	}
}

// openAPIChecker returns a function that sends a request, checks the status of the response, and calls
// assertConforms.
func (r *rig) openAPIChecker() func(apiCall) {
	_, router := parsedOpenAPI()
	return func(step apiCall) {
		r.Helper()
		got := r.must(step.status, step.method, step.path, step.body)
		req, err := http.NewRequestWithContext(r.Context(), step.method, step.path, strings.NewReader(step.body))
		if err != nil {
			r.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		assertConforms(r.TB, router, req, got)
	}
}

// assertConforms validates a response against the OpenAPI document. It also validates the request if that succeeded.
func assertConforms(t testing.TB, router routers.Router, req *http.Request, got reply) {
	t.Helper()
	route, params, err := router.FindRoute(req)
	if err != nil {
		t.Fatalf("%s %s: %v", req.Method, req.URL, err)
	}
	asked := &openapi3filter.RequestValidationInput{
		Request: req, PathParams: params, Route: route,
		Options: &openapi3filter.Options{AuthenticationFunc: openapi3filter.NoopAuthenticationFunc},
	}
	if got.status < 300 {
		if err := openapi3filter.ValidateRequest(t.Context(), asked); err != nil {
			t.Errorf("%s %s returns %d, but OpenAPI forbids the request: %v", req.Method, req.URL, got.status, err)
		}
	}
	for name := range req.URL.Query() {
		if got.status < 300 && route.Operation.Parameters.GetByInAndName("query", name) == nil {
			t.Errorf("%s %s returns %d, but OpenAPI has no parameter %s", req.Method, req.URL, got.status, name)
		}
	}
	input := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: asked, Status: got.status, Header: got.header,
		Options: &openapi3filter.Options{IncludeResponseStatus: true},
	}
	if err := openapi3filter.ValidateResponse(t.Context(), input.SetBodyBytes([]byte(got.body))); err != nil {
		t.Errorf("%s %s returns %d %s, which does not conform to OpenAPI: %v", req.Method, req.URL, got.status, got.body, err)
	}
}

// The console sends the document's example.
func TestOpenAPIExampleHostListIsAccepted(t *testing.T) {
	doc, _ := parsedOpenAPI()
	example, err := json.Marshal(doc.Components.RequestBodies["HostList"].Value.Content["application/json"].Example)
	if err != nil {
		t.Fatal(err)
	}
	r := newRig(t)
	r.must(201, "POST", "/edsservice/myservice", string(example))
	r.must(200, "PUT", "/edsservice/myservice", string(example))
}

// Client generators drop a schema that refers to a property of another schema.
func TestOpenAPIReferencesPointOnlyToWholeComponents(t *testing.T) {
	if deep := regexp.MustCompile(`#/components/\w+/\w+/.*`).FindAll(openAPI, -1); len(deep) > 0 {
		t.Errorf("move these into components of their own: %s", deep)
	}
}

func TestExplanationOfASettingConformsToOpenAPI(t *testing.T) {
	const why = "/why/myservice/" + memberAddr
	r := newRig(t)
	r.must(200, "PATCH", "/edsservice/myservice", loginPatch)
	if got := r.must(200, "GET", why, "").body; !strings.Contains(got, `"rule":"forward-auth"`) {
		t.Fatalf("the setting is not explained: %s", got)
	}
	r.openAPIChecker()(apiCall{200, "GET", why, ""})
}

func TestOpenAPIListsEveryHTTPSettingAsARule(t *testing.T) {
	doc, _ := parsedOpenAPI()
	rules := doc.Components.Schemas["Why"].Value.Properties["rules"].Value.Items.Value.Properties["rule"].Value.Enum
	for _, setting := range fleet.AllHTTPSettings() {
		if !slices.Contains(rules, any(setting.Flag())) {
			t.Errorf("the rules of an explanation lack %s", setting.Flag())
		}
	}
}

// openapi-generator declares the values of all named enums as constants of one Go package.
func TestOpenAPIEnumsGenerateDistinctConstants(t *testing.T) {
	doc, _ := parsedOpenAPI()
	enumOf := make(map[string]string)
	for name, schema := range doc.Components.Schemas {
		constants, isRenamed := schema.Value.Extensions["x-enum-varnames"].([]any)
		if !isRenamed {
			constants = schema.Value.Enum
		}
		for _, value := range constants {
			constant := strings.ToUpper(strings.ReplaceAll(fmt.Sprint(value), "-", "_"))
			if other, isTaken := enumOf[constant]; isTaken {
				t.Errorf("%s and %s both declare %s: give one of them x-enum-varnames", other, name, constant)
			}
			enumOf[constant] = name
		}
	}
}
