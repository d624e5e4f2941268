package api

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// FuzzRequests sends requests with any path and body to every handler. It checks that no request causes an internal
// error, and that each rejection has a JSON body.
func FuzzRequests(f *testing.F) {
	host := "/edsservice/myservice/hosts/" + memberID.String()
	for _, seed := range []struct{ method, path, contentType, body string }{
		{"PATCH", host, "application/merge-patch+json", `{"state":"drain","expires_in":"1h","reason":"x"}`},
		{"PATCH", "/edsservice/myservice/hosts/127.0.0.1:8081", "application/json", `{"load_balancing_weight":5,"tags":{"az":"b","canary":true}}`},
		{"PATCH", "/edsservice/myservice/hosts/[::1]:80", "application/json", `{"state":null}`},
		{"PATCH", "/edsservice/a%2fb/hosts/%zz", "application/json", `{}`},
		{"DELETE", host, "", ""},
		{"GET", host + "?x=1", "", ""},
		{"POST", "/edsservice/other?expires_in=1h&reason=x", "application/json", payload},
		{"PUT", "/edsservice/myservice", "application/json", `{"hosts":[]}`},
		{"GET", "/overrides/0123456789abcdef", "", ""},
		{"DELETE", "/overrides/zz", "", ""},
		{"GET", "/audit?since=24h&limit=3&before=1", "", ""},
		{"POST", "/keys", "application/json", `{"key":"AAAAAAAAAAAAAAAAAAAAAA=="}`},
		{"PUT", "/keys/3f2a", "", ""},
		{"DELETE", "/guards/myservice", "", ""},
		{"GET", "/api/missing.js", "", ""},
		{"POST", "/api/start.js", "", ""},
		{"GET", `/%63onsole/x"`, "", ""},
	} {
		f.Add(seed.method, seed.path, seed.contentType, seed.body)
	}
	h := New(newRig(f).opts)
	f.Fuzz(func(t *testing.T, method, path, contentType, body string) {
		head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n", method, path, contentType, len(body))
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head + body)))
		if err != nil || strings.HasPrefix(r.URL.Path, "/events") { // The event stream never ends.
			return
		}
		r.RemoteAddr = "127.0.0.1:4000"
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		switch {
		case w.Code >= 500 && w.Code != http.StatusServiceUnavailable && w.Code != http.StatusInsufficientStorage:
			t.Errorf("%s %q: status %d: %s", method, path, w.Code, w.Body)
		case w.Code >= 400 && r.Method != http.MethodHead && !strings.Contains(path, "discovery") && !json.Valid(w.Body.Bytes()):
			t.Errorf("%s %q: status %d and no problem document: %q", method, path, w.Code, w.Body)
		}
	})
}

// FuzzServicePath checks that each accepted path has a valid service name.
func FuzzServicePath(f *testing.F) {
	for _, seed := range []string{"myservice", "", "a/b", "a%2Fb", "..", "%00", "%ff", "*", "%zz"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, escaped string) {
		r := mux.SetURLVars(httptest.NewRequest("GET", "/", nil), map[string]string{"service": escaped})
		if name, err := serviceName(r); err == nil && (fleet.CheckService(name) != nil || strings.Contains(name, "/")) {
			t.Errorf("%q was accepted as the invalid service name %q", escaped, name)
		}
	})
}

// FuzzHostPath checks that each accepted host is a uuid, an address or a container in canonical form:
// with two spellings, two overrides could exist for one host.
func FuzzHostPath(f *testing.F) {
	for _, seed := range []string{
		memberID.String(), "urn:uuid:" + memberID.String(), "{" + strings.ToUpper(memberID.String()) + "}", "127.0.0.1:8081", "127.0.0.1%3A8081",
		"[::1]:80", "[::ffff:10.0.0.1]:80", "[fe80::1%25eth0]:80", "10.0.0.1:080", "10.0.0.1:0", "0.0.0.0:80", "", "%zz", "a:b",
		"app@m1", "app@", "@m1", "[80::1%25et@0]:8",
	} {
		f.Add(seed)
	}
	a := &apiHandler{Options: newRig(f).opts}
	f.Fuzz(func(t *testing.T, escaped string) {
		n, err := a.hostFromPath(mux.SetURLVars(httptest.NewRequest("GET", "/", nil), map[string]string{"service": "myservice", "host": escaped}))
		if err != nil {
			if p := asProblem(err); p.Status < 400 || p.Status >= 500 {
				t.Errorf("%q: %v", escaped, err)
			}
			return
		}
		if addr, ok := n.key.Address(); ok {
			if fleet.CheckAddr(addr) != nil || netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String() != n.key.Endpoint {
				t.Errorf("%q was accepted as the invalid or non-canonical address %q", escaped, n.key.Endpoint)
			}
			return
		}
		if n.key.IsContainer() {
			return
		}
		if id, err := uuid.Parse(n.key.Endpoint); err != nil || id.String() != n.key.Endpoint {
			t.Errorf("%q was accepted as %q, want a canonical UUID", escaped, n.key.Endpoint)
		}
	})
}
