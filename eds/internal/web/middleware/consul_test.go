package middleware

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/internal/auth"
)

func TestReadersOfConsulSendTheirTokenAsToConsul(t *testing.T) {
	token, who := viewer(t)
	d := newDoor(Options{Auth: who})
	for _, tt := range []struct {
		status int
		header []string
	}{
		{200, []string{"X-Consul-Token", token}},
		{200, []string{"X-Consul-Token", token, "Authorization", emptyBasic}}, // Prometheus
		{200, []string{"Authorization", "Bearer " + token}},
		{403, nil},
		{403, []string{"Authorization", emptyBasic}},
		{403, []string{"X-Consul-Token", "wrong"}},
		{403, []string{"X-Consul-Token", "wrong", "Authorization", "Bearer " + token}},
	} {
		w := d.ask(http.MethodGet, "http://localhost/v1/health/service/web?passing", tt.header...)
		if w.Code != tt.status {
			t.Errorf("%.40q: status %d, want %d", tt.header, w.Code, tt.status)
		}
		if tt.status == http.StatusForbidden && (!strings.HasPrefix(w.Body.String(), "Permission denied: ") || !strings.HasPrefix(w.Header().Get("Content-Type"), "text/plain")) {
			t.Errorf("%.40q: not the text that readers know: %s", tt.header, w.Body)
		}
	}
	d.want(t, http.StatusUnauthorized, RefusedIdentity, http.MethodGet, "http://localhost/members", "X-Consul-Token", token)
}

func TestConsulRegistrationRequiresTheRegistrarRole(t *testing.T) {
	who, bearer := roles(t)
	d := newDoor(Options{Auth: who})
	for _, tt := range []struct {
		method, path                string
		viewer, registrar, operator int
	}{
		{"PUT", "/v1/agent/service/register", 403, 200, 200}, {"PUT", "/v1/agent/check/pass/a", 403, 200, 200}, {"PUT", "/v1/kv/a", 403, 200, 200},
		{"GET", "/v1/agent/services", 200, 200, 200}, {"GET", "/v1/health/service/a", 200, 403, 200}, {"GET", "/v1/kv/a", 200, 403, 200},
		{"POST", "/v1/txn", 403, 200, 200},
	} {
		for role, status := range map[auth.Role]int{auth.Viewer: tt.viewer, auth.Registrar: tt.registrar, auth.Operator: tt.operator} {
			if w := d.ask(tt.method, "http://localhost"+tt.path, "X-Consul-Token", strings.TrimPrefix(bearer[role], "Bearer ")); w.Code != status {
				t.Errorf("%s %s as %s: status %d, want %d", tt.method, tt.path, role, w.Code, status)
			}
		}
	}
}

func TestHeldQueriesKeepNoOtherAnswerWaiting(t *testing.T) {
	const held = maxConcurrentReads + 1
	began, end := make(chan struct{}, held), make(chan struct{})
	h := New(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if isConsul(r) {
			began <- struct{}{}
			<-end
		}
	}), Options{Logger: slog.New(slog.DiscardHandler)})
	d, done := door{Handler: h}, make(chan struct{}, held)
	for range held {
		go func() {
			d.ask(http.MethodGet, "http://localhost/v1/health/service/web?index=1")
			done <- struct{}{}
		}()
		<-began
	}
	if w := d.ask(http.MethodGet, "http://localhost/members"); w.Code != http.StatusOK {
		t.Errorf("another request: status %d", w.Code)
	}
	close(end)
	for range held {
		<-done
	}
}
