package api

import (
	"errors"
	"net/http"
	"net/url"
	"regexp"

	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
)

// urlSecrets matches the credentials and the query of a URL. An error may quote the URL of a health check, and these
// parts can contain secrets.
var urlSecrets = regexp.MustCompile(`(//)[^/\s"]*@|(\?)[^\s"]+`)

// recordOutcome makes a rejected PUT /register visible to operators, because a script may ignore the response. It
// clears the report after a success. A renewal that arrives just after its instance has deregistered is not reported,
// because that is part of a normal shutdown.
func (a *apiHandler) recordOutcome(r *http.Request, err error) {
	incidents := a.RegistrationService.Incidents
	from, addrErr := sender.Address(r)
	if incidents == nil || addrErr != nil || errors.Is(err, regstore.ErrJustEnded) {
		return
	}
	service, _ := url.PathUnescape(mux.Vars(r)["service"]) // A name that cannot be decoded counts as missing.
	machine := sender.ExternalAddr(from, a.GossipIP)
	if err == nil {
		incidents.RecordSuccess(service, machine)
		return
	}
	reason := err.Error()
	if p, ok := errors.AsType[*problem.Problem](err); ok {
		reason = p.Detail
	}
	incidents.RecordRejection(service, machine, urlSecrets.ReplaceAllString(reason, "$1$2"))
}
