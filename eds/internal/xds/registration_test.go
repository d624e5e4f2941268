package xds

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
)

func TestV1RegistrationAPIOmitsEndpointsBeingRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newWithStalledClient()
		s.Update(settled(service("web", hostA, hostB)))
		s.Update(settled(service("web", hostB)))
		s.expectAssignment(t, "at once", hostA+" leaves, "+hostB)
		w := httptest.NewRecorder()
		s.ServeRegistration(w, httptest.NewRequest(http.MethodGet, "/v1/registration/web", nil), "web")
		if got := w.Body.String(); strings.Contains(got, `"10.0.0.1"`) || !strings.Contains(got, `"10.0.0.2"`) {
			t.Errorf("the v1 API returned %s, want only 10.0.0.2", got)
		}
	})
}
