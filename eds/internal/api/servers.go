package api

import (
	"errors"
	"net/http"
	"strings"

	"github.com/google/uuid"
	"github.com/gorilla/mux"

	"github.com/rollcall-fleet/rollcall/eds/internal/peers"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/sender"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// proxyToPeer forwards a request for /servers/{server}/... to another EDS server's API. The caller has been authorized
// here as for a local request. Package peers decides which paths may be forwarded.
func (a *apiHandler) proxyToPeer(w http.ResponseWriter, r *http.Request) error {
	id, err := uuid.Parse(mux.Vars(r)["server"])
	if err != nil {
		return problemf(http.StatusBadRequest,
			"server %.60q is not a uuid: GET /status lists the servers", mux.Vars(r)["server"])
	}
	caller, known := auth.IdentityOf(r.Context())
	if !known {
		if caller.Name, err = sender.Name(r); err != nil {
			return err
		}
	}
	method := r.Method
	if method == http.MethodHead {
		method = http.MethodGet
	}
	path := strings.TrimPrefix(r.URL.EscapedPath(), "/servers/"+mux.Vars(r)["server"])
	if r.URL.RawQuery != "" {
		path += "?" + r.URL.RawQuery
	}
	v, err := a.proxyIfMatch(r, id, method, path, caller)
	_, isProblem := errors.AsType[*problem.Problem](err)
	switch {
	case isProblem:
		return err
	case errors.Is(err, peers.ErrUnknownServer):
		return problemf(http.StatusNotFound, "%v: GET /status lists the servers", err)
	case errors.Is(err, peers.ErrNotProxied):
		return problemf(http.StatusNotFound, "%v", err)
	case errors.Is(err, peers.ErrBusy):
		return problemf(http.StatusServiceUnavailable, "%v", err)
	case err != nil:
		return problemf(http.StatusBadGateway, "%v", err)
	}
	if v.Type != "" {
		w.Header().Set("Content-Type", v.Type)
	}
	for name, value := range v.Headers {
		w.Header().Set(name, value)
	}
	w.WriteHeader(v.Status)
	_, _ = w.Write(v.Body) // This fails only if the client has disconnected.
	return nil
}

// proxyIfMatch forwards a request. Headers are not forwarded, so it checks the precondition of a write itself, against the
// ETag with which the other server responds to a GET.
func (a *apiHandler) proxyIfMatch(r *http.Request, server uuid.UUID, method, path string, caller auth.Identity) (peers.Response, error) {
	c, err := readPrecondition(r)
	if err != nil {
		return peers.Response{}, err
	}
	if method != http.MethodGet && c.requiresVersion() {
		resource, _, _ := strings.Cut(path, "?")
		current, err := a.Peers.Proxy(r.Context(), server, http.MethodGet, resource, caller)
		if err != nil {
			return current, err
		}
		if err := c.require(strings.Trim(current.Headers["ETag"], `"`), "that EDS server"); err != nil {
			return current, err
		}
	}
	return a.Peers.Proxy(r.Context(), server, method, path, caller)
}
