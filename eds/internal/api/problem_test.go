package api

import (
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestInternalErrorOnAWriteWarnsThatTheChangeMayHaveBeenMade(t *testing.T) {
	a := &apiHandler{OnLimitReached: func(string) {}, Logger: slog.New(slog.DiscardHandler)}
	for method, want := range map[string]string{http.MethodGet: "the server failed: see its log", http.MethodPost: "may have made the change", http.MethodDelete: "may have made the change"} {
		w := httptest.NewRecorder()
		a.handleErrors(func(http.ResponseWriter, *http.Request) error { return errors.New("disk") }).ServeHTTP(w, httptest.NewRequest(method, "/keys", nil))
		if w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), want) || strings.Contains(w.Body.String(), "nothing") {
			t.Errorf("%s returns %d %s, want a 500 that does not rule out a change", method, w.Code, w.Body)
		}
	}
}
