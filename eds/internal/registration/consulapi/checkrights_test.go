package consulapi

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyASenderOnTheMachineDefinesACheckThatMayChangeState(t *testing.T) {
	const (
		elsewhere = `{"Name":"web","Port":80,"Address":"10.1.0.5"` // The fixture allows this address.
		plain     = `"Name":"c","HTTP":"http://a:81/","Interval":"1s"`
		post      = plain + `,"Method":"POST"`
	)
	type request struct{ path, body string }
	for name, tt := range map[string]struct {
		before string
		request
		want int
	}{
		"own machine":            {"", request{"service", withHTTPCheck(`,"Method":"POST","Body":"x"`)}, http.StatusOK},
		"GET elsewhere":          {"", request{"service", elsewhere + `,"Check":{` + plain + `}}`}, http.StatusOK},
		"POST elsewhere":         {"", request{"service", elsewhere + `,"Check":{` + post + `}}`}, http.StatusForbidden},
		"body elsewhere":         {"", request{"service", elsewhere + `,"Check":{` + plain + `,"Body":"x"}}`}, http.StatusForbidden},
		"added later":            {elsewhere + "}", request{"check", `{"ServiceID":"web",` + post + `}`}, http.StatusForbidden},
		"moves with its service": {withHTTPCheck(`,"Method":"POST"`), request{"service", elsewhere + "}"}, http.StatusForbidden},
	} {
		withFixture(t, func(r *fixture) {
			if tt.before != "" {
				r.put(one, "service/register", tt.before)
			}
			if status, text := r.ask(one, http.MethodPut, tt.path+"/register", tt.body); status != tt.want {
				t.Errorf("%s: got %d %s, want %d", name, status, text, tt.want)
			}
		})
	}
	withFixture(t, func(r *fixture) {
		req, w := r.newRegistration("127.0.0.1:1", withHTTPCheck(`,"Method":"POST"`)), httptest.NewRecorder()
		req.Header.Set("X-Forwarded-For", "10.0.0.8")
		if r.ServeHTTP(w, req); w.Code != http.StatusForbidden {
			t.Errorf("through a proxy: got %d %s", w.Code, w.Body)
		}
	})
}
