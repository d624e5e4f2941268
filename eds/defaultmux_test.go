package eds

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestImportingThePackagePublishesNoProfiles(t *testing.T) {
	response := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/debug/pprof/heap", nil))
	if response.Code != http.StatusNotFound {
		t.Errorf("http.DefaultServeMux responds with %d, want 404", response.Code)
	}
}
