package xds

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	apiv2 "github.com/envoyproxy/go-control-plane/envoy/api/v2"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/config/textfile"
)

// post sends a poll from a fixed address and returns the response.
func post(serve http.HandlerFunc, body string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
	r.RemoteAddr = "127.0.0.1:5000"
	if len(header) > 0 {
		r.Header.Set("Content-Type", header[0])
	}
	w := httptest.NewRecorder()
	serve(w, r)
	return w
}

// pollBody returns the request that a 2018 Envoy sends.
func pollBody(version string, names ...string) string {
	b, _ := json.Marshal(map[string]any{
		"node": map[string]any{"id": "envoy-1", "cluster": "test"}, "resource_names": names, "version_info": version,
	})
	return string(b)
}

func decodeV3(t *testing.T, w *httptest.ResponseRecorder) (version string, clas []*endpointv3.ClusterLoadAssignment) {
	t.Helper()
	if w.Code != http.StatusOK || w.Header().Get("Content-Type") != "application/json" {
		t.Fatalf("got status %d and headers %v, want 200 with JSON: %s", w.Code, w.Header(), w.Body)
	}
	var resp discoveryv3.DiscoveryResponse
	must(t, protojson.Unmarshal(w.Body.Bytes(), &resp))
	if resp.GetTypeUrl() != assignment.TypeURL {
		t.Errorf("type_url is %q, want the v3 ClusterLoadAssignment type", resp.GetTypeUrl())
	}
	for _, res := range resp.GetResources() {
		var cla endpointv3.ClusterLoadAssignment
		must(t, res.UnmarshalTo(&cla))
		clas = append(clas, &cla)
	}
	return resp.GetVersionInfo(), clas
}

func TestRESTPollReturnsNotModifiedUntilTheRequestedServiceChanges(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("api", hostC), varied()))
	version, clas := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web")))
	if len(clas) != 1 || !proto.Equal(clas[0], decodeAssignment(t, assignment.New("web", assignment.WrapEndpoints(varied().Endpoints), nil))) {
		t.Fatalf("got %v, want only the assignment of web", clas)
	}
	s.Update(settled(service("api", hostA), varied()))
	if w := post(s.ServeRESTv3, pollBody(version, "web")); w.Code != http.StatusNotModified || w.Body.Len() > 0 {
		t.Errorf("an unchanged service got %d %s, want 304 without a body", w.Code, w.Body)
	}
	s.Update(settled(service("api", hostA)))
	moved, clas := decodeV3(t, post(s.ServeRESTv3, pollBody(version, "web")))
	if moved == version || len(clas) != 1 || clas[0].GetClusterName() != "web" || len(clas[0].GetEndpoints()) != 0 {
		t.Errorf("a removed service got version %s and %v, want a new version without endpoints", moved, clas)
	}
}

func TestRESTReturnsEachRequestedServiceOnceEvenIfUnknown(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("api", hostC), service("web", hostA)))
	version, clas := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web", "nobody", "api", "web")))
	var names []string
	for _, cla := range clas {
		names = append(names, cla.GetClusterName())
	}
	if got := strings.Join(names, " "); got != "api nobody web" {
		t.Errorf("got the services %q, want api, nobody and web", got)
	}
	if w := post(s.ServeRESTv3, pollBody(version, "api", "web", "nobody")); w.Code != http.StatusNotModified {
		t.Errorf("the same names in another order got status %d, want 304", w.Code)
	}
	if w := post(s.ServeRESTv3, pollBody(version, "api", "web")); w.Code != http.StatusOK {
		t.Errorf("fewer names got status %d, want 200", w.Code)
	}
}

func TestRESTAndGRPCSendTheSameVersion(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web", hostA)))
	version, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web")))
	c := openEDS(t, s.conn)
	c.subscribe("web")
	if r := next(t, c, "1", "web: "+hostA); r.version != version {
		t.Errorf("the version is %s over gRPC and %s over REST, want them equal", r.version, version)
	}
}

func TestRESTv2ResponseIsValidUnderTheV2Schema(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(varied()))
	w := post(s.ServeRESTv2, `{"node":{"id":"envoy-1","cluster":"test","build_version":"abc/1.6.0/Clean/RELEASE"},"resource_names":["web"]}`)
	var resp apiv2.DiscoveryResponse
	must(t, protojson.Unmarshal(w.Body.Bytes(), &resp)) // This fails on any field that v2 does not have.
	var old apiv2.ClusterLoadAssignment
	must(t, resp.GetResources()[0].UnmarshalTo(&old))
	must(t, old.ValidateAll())
	var back endpointv3.ClusterLoadAssignment
	b, err := proto.Marshal(&old)
	must(t, err)
	must(t, proto.Unmarshal(b, &back))
	if !proto.Equal(&back, decodeAssignment(t, assignment.New("web", assignment.WrapEndpoints(varied().Endpoints), nil))) || resp.GetTypeUrl() != typeV2 {
		t.Errorf("got %s, want the assignment of web with the v2 type URL", w.Body)
	}
	if w := post(s.ServeRESTv2, pollBody(resp.GetVersionInfo(), "web")); w.Code != http.StatusNotModified {
		t.Errorf("an unchanged service got status %d, want 304", w.Code)
	}
	if w := post(s.ServeRESTv2, `{"type_url":"`+typeV2+`","resource_names":["web"]}`); w.Code != http.StatusOK {
		t.Errorf("a poll with the v2 type URL got status %d, want 200", w.Code)
	}
}

// nackPoll is a poll that rejects the previous response with the given details.
func nackPoll(details string) string {
	return `{"node":{"id":"envoy-1"},"resource_names":["web"],"error_detail":{"code":3,"message":"no","details":` + details + `}}`
}

func TestRESTRejectsInvalidPollsAndToleratesUnknownFields(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA)))
	many := make([]string, maxPollNames+1)
	for i := range many {
		many[i] = fmt.Sprint("s", i)
	}
	cases := []struct {
		name, body, contentType string
		status                  int
		says                    string
	}{
		{"not JSON", "hello", "", 400, "not a DiscoveryRequest"},
		{"empty", "", "", 400, "not a DiscoveryRequest"},
		{"a list", "[]", "", 400, "not a DiscoveryRequest"},
		{"wrong field type", `{"resource_names":"web"}`, "", 400, "not a DiscoveryRequest"},
		{"trailing data", pollBody("", "web") + "{}", "", 400, "not a DiscoveryRequest"},
		{"no names", `{"node":{"id":"a"}}`, "", 400, "resource_names is empty"},
		{"empty name", pollBody("", ""), "", 400, "name is empty"},
		{"wildcard", pollBody("", "*"), "", 400, "wildcard"},
		{"long name", pollBody("", strings.Repeat("x", maxNameLen+1)), "", 400, "bytes long"},
		{"many names", pollBody("", many...), "", 400, "at most"},
		{"another type", `{"type_url":"type.googleapis.com/envoy.config.cluster.v3.Cluster","resource_names":["web"]}`, "", 400, "type_url"},
		{"another version's type", `{"type_url":"` + typeV2 + `","resource_names":["web"]}`, "", 400, "type_url"},
		{"a form", pollBody("", "web"), "application/x-www-form-urlencoded", 415, "content type"},
		{"no media type", pollBody("", "web"), ";", 415, "content type"},
		{"large", `{"resource_names":["` + strings.Repeat("x", maxBodyBytes) + `"]}`, "", 413, "larger than"},
		{"JSON with a character set", pollBody("", "web"), "application/json; charset=utf-8", 200, ""},
		{"fields of a later Envoy", `{"resource_names":["web"],"of_tomorrow":{"x":[1]},"node":{"id":"a","also":1}}`, "", 200, ""},
		{"an error_detail of unknown type", nackPoll(`[{"@type":"type.googleapis.com/of.tomorrow.Error","why":{"x":[1]}}]`), "", 200, ""},
		{"an error_detail of known type with other fields", nackPoll(`[{"@type":"` + assignment.TypeURL + `","cluster_name":[1]}]`), "", 200, ""},
		{"an error_detail of a wrapped type", nackPoll(`[{"@type":"type.googleapis.com/google.protobuf.Duration","value":"1s"}]`), "", 200, ""},
		{"an error_detail without a type", nackPoll(`[{"why":"x"},{}]`), "", 200, ""},
		{"a node with all of Envoy's fields", `{"resource_names":["web"],"node":{"id":"a","metadata":{"x":[1,null,{}]},"locality":{"zone":"a"},` +
			`"dynamic_parameters":{"t":{"params":{"a":"b"}}},"user_agent_build_version":{"version":{"major_number":1},"metadata":{"ssl":"x"}},` +
			`"extensions":[{"name":"x","category":"y","type_urls":["z"],"version":{},"type_descriptor":"q"}],"client_features":["a"],` +
			`"listening_addresses":[{"socket_address":{"address":"::","port_value":1}}]}}`, "", 200, ""},
		{"camel case", `{"resourceNames":["web"],"versionInfo":""}`, "", 200, ""},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			var header []string
			if c.contentType != "" {
				header = append(header, c.contentType)
			}
			w := post(s.ServeRESTv3, c.body, header...)
			if w.Code != c.status {
				t.Fatalf("status %d, want %d: %s", w.Code, c.status, w.Body)
			}
			if c.status != 200 {
				expectProblem(t, w, c.says)
			}
		})
	}
}

func expectProblem(t *testing.T, w *httptest.ResponseRecorder, what string) {
	t.Helper()
	var p struct {
		Type, Title, Detail string
		Status              int
	}
	must(t, json.Unmarshal(w.Body.Bytes(), &p))
	if w.Header().Get("Content-Type") != "application/problem+json" || p.Status != w.Code || p.Title == "" || p.Type != "about:blank" || !strings.Contains(p.Detail, what) {
		t.Errorf("got headers %v and body %+v, want a problem document that contains %q", w.Header(), p, what)
	}
}

func TestRESTIsUnavailableUntilGossipSettles(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(unsettled(service("web", hostA)))
	for name, w := range map[string]*httptest.ResponseRecorder{
		"v3": post(s.ServeRESTv3, pollBody("", "web")),
		"v2": post(s.ServeRESTv2, pollBody("", "web")),
		"v1": getRegistration(s, "web"),
	} {
		if w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" {
			t.Errorf("%s: got status %d and headers %v, want 503 with Retry-After", name, w.Code, w.Header())
		}
		expectProblem(t, w, "gossip has not settled")
	}
}

func getRegistration(s *Server, service string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.ServeRegistration(w, httptest.NewRequest(http.MethodGet, "/v1/registration/x", nil), service)
	return w
}

func TestV1RegistrationAPIListsEndpointsWithTheirTags(t *testing.T) {
	s := newWithoutDepartures(Options{})
	v := varied()
	v.Endpoints = v.Endpoints[:2]
	s.Update(settled(v))
	cases := map[string]string{
		"web": `{"hosts":[{"ip_address":"10.0.0.1","port":80,"tags":{"az":"us-b","canary":true,"load_balancing_weight":50}},` +
			`{"ip_address":"10.0.0.2","port":80,"tags":{"az":"us-a","canary":false,"load_balancing_weight":1}}]}`,
		"nobody": `{"hosts":[]}`,
		"\xff":   `{"hosts":[]}`,
	}
	for name, want := range cases {
		w := getRegistration(s, name)
		if w.Code != http.StatusOK || w.Body.String() != want {
			t.Errorf("%q: got %d %s, want 200 with the service's endpoints", name, w.Code, w.Body)
		}
	}
}

func TestRESTPollerAppearsInTheClientList(t *testing.T) {
	s := newWithoutDepartures(Options{})
	s.Update(settled(service("web", hostA)))
	version, _ := decodeV3(t, post(s.ServeRESTv3, pollBody("", "web")))
	post(s.ServeRESTv3, pollBody(version, "web"))
	list := s.ledger.Clients()
	if len(list) != 1 {
		t.Fatalf("got %d clients, want 1: %+v", len(list), list)
	}
	c := list[0]
	if c.Node != "envoy-1" || c.Transport != ledger.TransportREST || c.Peer != "127.0.0.1:5000" {
		t.Errorf("the client is %+v, want envoy-1 over REST from 127.0.0.1:5000", c)
	}
	if got := c.Services[0]; got != (ledger.Progress{Name: "web", Sent: version, Acked: version, AckedSeq: s.cache.Seq()}) {
		t.Errorf("the client's progress is %+v, want the current version sent and acknowledged", got)
	}
	post(s.ServeRESTv2, pollBody("", "web"))
	post(s.ServeRESTv3, `{"node":{"id":"envoy-2"},"resource_names":["web"],"error_detail":{"message":"no"}}`)
	list = s.ledger.Clients()
	if len(list) != 3 || list[1].Transport != ledger.TransportRESTv2 || list[2].NACK == nil || list[2].NACK.Detail != "no" {
		t.Errorf("the clients are %+v, want three, the second over REST v2 and the third with a NACK", list)
	}
}

func TestNumberOfRESTClientsIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithoutDepartures(Options{MaxClients: 4}) // Half of the clients may be pollers.
		s.Update(settled())
		for _, c := range []struct {
			name string
			want int
		}{{"a", 200}, {"b", 200}, {"c", 503}, {"a", 200}} {
			if w := post(s.ServeRESTv3, pollBody("", c.name)); w.Code != c.want {
				t.Errorf("%s: status %d, want %d", c.name, w.Code, c.want)
			}
		}
		time.Sleep(2 * minPollerTTL)
		if w := post(s.ServeRESTv3, pollBody("", "c")); w.Code != 200 {
			t.Errorf("status %d after the other pollers expired, want 200", w.Code)
		}
	})
}

func TestNewRESTClientIsLoggedAtInfoAndEachPollAtDebug(t *testing.T) {
	var log lines
	s := newWithoutDepartures(Options{Logger: log.logger()})
	s.Update(settled())
	for range 3 {
		post(s.ServeRESTv3, pollBody("x", "web"))
	}
	post(s.ServeRESTv3, pollBody("y", "web"))
	post(s.ServeRESTv3, pollBody("", "another cluster"))
	if info, debug := log.with("level=INFO", "client connected", "node=envoy-1", "transport=rest"), log.with("level=DEBUG", "says=poll"); len(info) != 1 || len(debug) != 5 {
		t.Errorf("logged %q at info level and %q at debug level, want 1 and 5 lines", info, debug)
	}
}

func FuzzRESTv3(f *testing.F) { fuzzPoll(f, assignment.TypeURL) }

func FuzzRESTv2(f *testing.F) { fuzzPoll(f, typeV2) }

// fuzzPoll checks that the decoder returns what the rest of the code relies on, and that
// all answers are JSON.
func fuzzPoll(f *testing.F, typeURL string) {
	for _, seed := range []string{
		pollBody("", "web"), pollBody("x", "a", "b", "a"), pollBody("", "*"), pollBody("", ""),
		`{"type_url":"` + assignment.TypeURL + `","resourceNames":["web"]}`, `{"type_url":"` + typeV2 + `","resource_names":["web"]}`,
		`{"error_detail":{"details":[{"@type":"x"}]},"resource_names":["web"]}`, `{"resource_names":["\ud800"]}`,
		`{"node":{"id":"e"},"resource_names":["mine"]}`, `{"resource_names":["mine","other"],"version_info":"x"}`, `{}`, `[]`, "\xff",
		`{"node":{"metadata":{"a":{"b":[1,null]}}},"resource_names":["mine"],"error_detail":{"message":"no"}}`,
		`{"node":{"metadata":{"a":[{}]}},"resource_names":["<\u0000>"]}`, `[`, ``, `null`, `{"x":` + strings.Repeat("[", 100),
		"\ufeff" + pollBody("", "web"),
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		s := newWithoutDepartures(Options{})
		s.Update(settled(service("web", hostA)))
		serve, req, err := s.ServeRESTv3, (*discoveryv3.DiscoveryRequest)(nil), error(nil)
		if typeURL == typeV2 {
			serve = s.ServeRESTv2
		}
		w := post(serve, string(body))
		switch w.Code {
		case http.StatusOK, http.StatusNotModified, http.StatusBadRequest, http.StatusServiceUnavailable:
		default:
			t.Errorf("status %d, want 200, 304, 400 or 503: %s", w.Code, w.Body)
		}
		if !json.Valid(w.Body.Bytes()) && w.Code != http.StatusNotModified {
			t.Errorf("the body of a %d response is not valid JSON: %s", w.Code, w.Body)
		}
		if req, err = decodePoll(textfile.Normalize(body), typeURL); err != nil {
			if w.Code == http.StatusOK {
				t.Errorf("decoding failed with %v, but the poll got status 200", err)
			}
			return
		}
		if n := len(req.GetResourceNames()); n == 0 || n > maxPollNames {
			t.Errorf("decoded %d names, want 1 to maxPollNames", n)
		}
		if u := req.GetTypeUrl(); u != "" && u != typeURL {
			t.Errorf("decoded the type URL %q, want none or the API's own", u)
		}
		if w.Code != http.StatusOK && w.Code != http.StatusNotModified {
			t.Errorf("a valid poll got status %d, want 200 or 304", w.Code)
		}
	})
}

// An empty name takes only 3 bytes in the body, but more in memory.
func TestDecodingAPollAllocatesAtMostThreeTimesItsSize(t *testing.T) {
	names := strings.TrimSuffix(strings.Repeat(`"",`, 300_000), ",")
	for _, field := range []string{"resource_names", "resourceNames"} {
		body := []byte(`{"` + field + `":[` + names + `]}`)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		_, err := decodePoll(body, assignment.TypeURL)
		runtime.ReadMemStats(&after)
		if err == nil || !strings.Contains(err.Error(), "at most 100") {
			t.Errorf("%s: got %v, want an error about the limit of 100 names", field, err)
		}
		if got := after.TotalAlloc - before.TotalAlloc; got > 3*uint64(len(body)) {
			t.Errorf("%s: allocated %d bytes for a body of %d, want at most three times as many", field, got, len(body))
		}
	}
	for body, want := range map[string]int{
		`{"resource_names":["b","a","b"]}`: 2, `{"resource_names":null,"resourceNames":["a"]}`: 1,
		`{"resource_names":["` + strings.Repeat(`a","`, 500) + `b"]}`: 2,
	} {
		if req, err := decodePoll([]byte(body), assignment.TypeURL); err != nil || len(req.GetResourceNames()) != want {
			t.Errorf("%.60s: got %v and the error %v, want each name once and no error",
				body, req.GetResourceNames(), err)
		}
	}
	for _, body := range []string{`{"resource_names":"a"}`, `{"resource_names":[1]}`, `{"resource_names":{"a":1}}`} {
		if _, err := decodePoll([]byte(body), assignment.TypeURL); err == nil {
			t.Errorf("%s was accepted, want an error", body)
		}
	}
}
