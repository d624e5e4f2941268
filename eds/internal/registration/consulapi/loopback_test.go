package consulapi

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const loopbackCheck = `"Name":"admin","CheckID":"admin","HTTP":"http://127.0.0.1:81/admin","Interval":"1s"`

func TestLoopbackCheckDoesNotFollowItsServiceToAnotherMachine(t *testing.T) {
	withFixture(t, func(r *fixture) {
		// The sender uses the agent on its own machine, and may also register the address of the EDS server's machine.
		r.opts.Allow = []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
		for _, body := range []string{
			`{"Name":"web","Port":80,"Check":{` + loopbackCheck + `}}`,
			`{"Name":"web","Port":80,"Address":"10.0.0.7"}`,
		} {
			r.mustRegister(MarkRelayed(r.newRegistration(other, body)))
		}
		sleep(5 * time.Second)
		if got := r.apps.lastRequest(); got != "10.0.0.7:81 /admin" {
			t.Errorf("the check requests %s", got)
		}
	})
}

func TestRequestFromAReverseProxyGetsNoCheckOnLoopback(t *testing.T) {
	for name, forward := range map[string]func(*http.Request){
		"header":   func(req *http.Request) { req.Header.Set("X-Forwarded-For", "10.0.0.8") },
		"HTTP/1.0": func(req *http.Request) { req.ProtoMinor = 0 },
	} {
		withFixture(t, func(r *fixture) {
			req := r.newRegistration("127.0.0.1:1", `{"Name":"web","Port":80,"Check":{`+loopbackCheck+`}}`)
			forward(req)
			r.mustRegister(req)
			if got := r.apps.lastRequest(); got != "10.0.0.7:81 /admin" {
				t.Errorf("%s: the check requests %s", name, got)
			}
		})
	}
}

func (r *fixture) newRegistration(from, body string) *http.Request {
	req := httptest.NewRequestWithContext(r.Context(), http.MethodPut, "/v1/agent/service/register", strings.NewReader(body))
	req.RemoteAddr = from
	return req
}

// mustRegister sends a request that must succeed, and waits for the first results of its checks.
func (r *fixture) mustRegister(req *http.Request) {
	r.Helper()
	w := httptest.NewRecorder()
	if r.ServeHTTP(w, req); w.Code != http.StatusOK {
		r.Fatalf("%d %s", w.Code, w.Body)
	}
	synctest.Wait()
}
