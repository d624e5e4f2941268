package api

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

type failingDisk struct{ Registrations }

func (failingDisk) IsSaveFailing() bool { return true }

func TestRegistrationThatCannotBeSavedIsAcceptedWithAWarning(t *testing.T) {
	const path = "/register/shop/127.0.0.1:9000"
	r := newRig(t)
	opts := r.opts
	opts.Registrations = failingDisk{opts.Registrations}
	for method, query := range map[string]string{http.MethodPut: "", http.MethodDelete: "?wait=acked&timeout=10ms"} {
		r.must(http.StatusOK, http.MethodPut, path, "")
		req := httptest.NewRequestWithContext(t.Context(), method, path+query, http.NoBody)
		req.RemoteAddr = "127.0.0.1:5000"
		w := httptest.NewRecorder()
		New(opts).ServeHTTP(w, req)
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"warning":"this EDS server cannot write to its disk`) {
			t.Errorf("the response to %s is %d %s, want 200 with a warning about the disk", method, w.Code, w.Body)
		}
	}
}
