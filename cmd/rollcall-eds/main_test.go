package main

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

// The port of --debug takes its handlers from http.DefaultServeMux.
func TestTheCommandHasProfilesForItsDebugPort(t *testing.T) {
	response := httptest.NewRecorder()
	http.DefaultServeMux.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/debug/pprof/heap", nil))
	if response.Code != http.StatusOK {
		t.Errorf("http.DefaultServeMux responds with %d, want 200", response.Code)
	}
}
