package api

import (
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
)

func TestRejectedRegistrationIsListedAsAnIncidentUntilARetrySucceeds(t *testing.T) {
	r := newRig(t)
	incidents := registration.NewIncidents(slog.New(slog.DiscardHandler))
	r.opts.RegistrationService.Incidents = incidents
	for _, tt := range []struct{ path, body, want string }{
		{registerPath, `{"wieght":2}`, "wieght"},
		{registerPath, `{"weight":0}`, "weight is 0"},
		{registerPath + "?hold=maybe", "", "hold is"},
		{"/register/shop", "", "port is missing"},
		{registerPath, `{"health":"http://ann:secret@shop/health?key=secret"}`, "want a path"},
	} {
		r.do(http.MethodPut, tt.path, tt.body)
		got, _ := incidents.List()
		if len(got) != 1 || got[0].Service != "shop" || got[0].Sender.String() != "127.0.0.1" ||
			!strings.Contains(got[0].Reason, tt.want) || strings.Contains(got[0].Reason, "secret") {
			t.Errorf("after PUT %s %s, the rejections are %+v", tt.path, tt.body, got)
		}
		r.mustRegister(registerPath, `{"instance":"a"}`)
		if got, _ := incidents.List(); len(got) != 0 {
			t.Errorf("after a success, the rejections are %+v", got)
		}
	}

	r.do(http.MethodDelete, registerPath, `{"instance":"a"}`)
	late := r.do(http.MethodPut, registerPath, `{"instance":"a"}`)
	if got, _ := incidents.List(); late.status != http.StatusConflict || len(got) != 0 {
		t.Errorf("a renewal that follows its deregistration gets %d, and the rejections are %+v", late.status, got)
	}
}
