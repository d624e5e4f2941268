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
	r := newRig(t)
	opts := r.opts
	opts.Registrations = failingDisk{opts.Registrations}
	req := httptest.NewRequestWithContext(t.Context(), http.MethodPut, "/register/shop/127.0.0.1:9000", http.NoBody)
	req.RemoteAddr = "127.0.0.1:5000"
	w := httptest.NewRecorder()
	New(opts).ServeHTTP(w, req)
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"warning":"this EDS server cannot write to its disk`) {
		t.Errorf("the response is %d %s", w.Code, w.Body)
	}
}
