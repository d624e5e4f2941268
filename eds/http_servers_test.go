package eds

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
	"github.com/rollcall-fleet/rollcall/internal/util/panics"
)

// Requests that applications send through their machine's agent need no token, so their actor name is unverified.
// The agent's tunnel forwards registrations, and answers the administrative paths with 404.
func TestUserNameForwardedByAnAgentIsDroppedIfAuthenticationIsEnabled(t *testing.T) {
	authenticator, err := auth.New(auth.Options{ClientCA: true})
	if err != nil {
		t.Fatal(err)
	}
	echoActor := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.Header().Set("Name", r.Header.Get(fleet.ActorHeader)) })
	for _, tt := range []struct {
		auth *auth.Authenticator
		path string
		want int
		name string
	}{
		{nil, "/register/shop", http.StatusOK, "alice"}, {authenticator, "/register/shop", http.StatusOK, ""}, {authenticator, "/v1/agent/service/register", http.StatusOK, ""},
		{nil, "/edsservice/shop", http.StatusNotFound, ""}, {nil, "/keys", http.StatusNotFound, ""},
	} {
		web := newTunnelServer(Options{Logger: slog.New(slog.DiscardHandler)}, accessControl{auth: tt.auth}, http.NotFoundHandler(), echoActor, nil, panics.Catcher{})
		r, w := httptest.NewRequest(http.MethodPut, "http://localhost:8080"+tt.path, nil), httptest.NewRecorder()
		r.Header.Set(fleet.ActorHeader, "alice")
		if web.Handler.ServeHTTP(w, r); w.Code != tt.want || w.Header().Get("Name") != tt.name {
			t.Errorf("%s with authentication %t: unexpected status %d or actor %q", tt.path, tt.auth != nil, w.Code, w.Header().Get("Name"))
		}
	}
}
