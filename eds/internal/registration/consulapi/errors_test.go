package consulapi

import (
	"net/http"
	"strings"
	"testing"
)

// The texts without a comment are those of Consul 1.22; a real one of 1.7 has the same but for ids that are unknown.
func TestErrorsHaveConsulsStatusAndText(t *testing.T) {
	withFixture(t, func(r *fixture) {
		const service, check = "service/register", "check/register"
		r.put(one, service, `{"Name":"web","ID":"web-1","Port":80,"Check":{"TTL":"10s"},"Checks":[null,{}]}`)
		r.put(one, check, `{"Name":"port","ServiceID":"web-1","TCP":"localhost:80","Interval":"1s"}`)
		for _, tt := range []struct {
			path, body string
			status     int
			text       string
		}{
			{service, `{"Port":1}`, 400, "Missing service name"},
			{service, `{`, 400, "Request decode failed: "},
			{service, ``, 400, "Request decode failed: "},
			{service, `{"Name":"w","Port":1,"Address":"0.0.0.0"}`, 400, "Invalid service address"},
			{service, `{"Name":"w","Port":1,"Weights":{"Passing":0,"Warning":1}}`, 400, "Invalid Weights: Passing must be greater than 0"},
			{service, `{"Name":"w","Port":1,"Check":{"HTTP":"http://a"}}`, 400, "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks"},
			{service, `{"Name":"w","Port":1,"Check":{"HTTP":"http://a","Interval":"-1s"}}`, 400, "Invalid check: Interval must be > 0 for Script, HTTP, or TCP checks"},
			{service, `{"Name":"w","Port":1,"Check":{"TTL":"1s","Interval":"1s"}}`, 400, "Invalid check: Interval and TTL cannot both be specified"},
			{service, `{"Name":"w","Port":1,"Check":{"TTL":"10s","Status":"x"}}`, 400, "Status for checks must 'passing', 'warning', 'critical'"},
			{check, `{"Name":"x","ServiceID":"web-1"}`, 400, "Invalid check: TTL must be > 0 for TTL checks"},
			{check, `{"ServiceID":"web-1","TTL":"1s"}`, 400, "Missing check name"},
			{check, `{"Name":"x","ServiceID":"none","TTL":"1s"}`, 404, `ServiceID "none" does not exist`},
			{"check/pass/none", "", 404, `Unknown check ID "none". Ensure that the check ID is passed, not the check name.`},
			{"check/deregister/none", "", 404, `Unknown check ID "none". Ensure that the check ID is passed, not the check name.`},
			{"check/pass/port", "", 500, `CheckID "port" does not have associated TTL`},
			{"check/update/service:web-1", `{"Status":"good"}`, 400, "Invalid check status: 'good'"},
			{"service/deregister/none", "", 404, `Unknown service ID "none". Ensure that the service ID is passed, not the service name.`},
			{"service/maintenance/none?enable=true", "", 404, `No service registered with ID "none"`},
			{"service/maintenance/web-1", "", 400, "Missing value for enable"},
			{"service/maintenance/web-1?enable=maybe", "", 400, `Invalid value for enable: "maybe"`},
			{"service/maintenance/?enable=true", "", 400, "Missing service ID"},
			{"services", "", 405, "method PUT not allowed"},

			{service, `{"Name":"w","Ports":[{"Name":"a","Port":1}]}`, 400, "0 of Ports are marked as Default"},
			{service, `{"Name":"w","Ports":[{"Name":"a","Port":1,"Default":true},{"Name":"b","Port":2,"Default":true}]}`, 400, "2 of Ports are marked"},
			{service, `{"Name":"w","Ports":[{"Name":"a","Port":1,"Default":true},{"Name":"a","Port":2}]}`, 400, `needs a Name of its own, but one has "a"`},
			{service, `{"Name":"w","Ports":[{"Name":"a","Port":65536,"Default":true}]}`, 400, "Ports.Port is 65536"},
			{service, `{"Name":"w","Port":2,"Ports":[{"Name":"a","Port":1,"Default":true}]}`, 400, "set only one of them"},

			// What Consul has and EDS servers have not.
			{service, `{"Name":"w"}`, 400, "Port is 0: want 1 to 65535"},
			{service, `{"Name":"w","Port":1,"Connect":{"SidecarService":{}}}`, 400, `"Connect" is not supported`},
			{service, `{"Name":"w","Port":1,"Kind":"connect-proxy"}`, 400, `"Kind" is not supported`},
			{service, `{"Name":"w","Port":1,"Check":{"UDP":"a:1","Interval":"1s"}}`, 400, `"UDP" is not supported: use a TTL, HTTP, TCP or gRPC check`},
			{service, `{"Name":"w","Port":1,"Check":{"Args":["a"],"Interval":"1s"}}`, 400, `"Args" is not supported`},
			{service, `{"Name":"w","Port":1,"Check":{"HTTP":"ftp://a","Interval":"1s"}}`, 400, "must start with http://"},
			{service, `{"Name":"w","Port":1,"Check":{"HTTP":"http://a","Method":"GET IT","Interval":"1s"}}`, 400, "is not an HTTP method"},
			{service, `{"Name":"w","Port":1,"Check":{"GRPC":"a","Interval":"1s"}}`, 400, "GRPC must have the form HOST:PORT"},
			{service, `{"Name":"w","Port":1,"Address":"10.0.0.8"}`, 403, "Permission denied: the request comes from 10.0.0.7"},
			{service, `{"Name":"a/b","Port":1}`, 400, "contains a slash"},
			{service, `{"Name":"w","Port":1,"Meta":{"a":"` + strings.Repeat("x", maxBodyBytes) + `"}}`, 413, "Request body too large"},
			{check, `{"Name":"x","TTL":"1s"}`, 400, "a check of a whole machine is not supported"},
		} {
			if status, text := r.ask(one, http.MethodPut, tt.path, tt.body); status != tt.status || !strings.Contains(text, tt.text) {
				t.Errorf("%s %.100s: %d %s, want %d %s", tt.path, tt.body, status, text, tt.status, tt.text)
			}
		}
		if n := len(r.store.Members()); n != 1 {
			t.Errorf("%d services are registered after that, want one", n)
		}
	})
}
