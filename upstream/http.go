package upstream

import (
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// Healthz returns a handler for health checks. It responds with 200 and the body "ok", or with 503 if the endpoint is
// draining or unhealthy or the [WithHealth] function returns an error.
func (r *Registration) Healthz() http.Handler {
	return healthzHandler(func(w http.ResponseWriter, req *http.Request) {
		status, body := http.StatusOK, "ok"
		if health := r.Member().Endpoint.Health; health != fleet.Healthy {
			status, body = http.StatusServiceUnavailable, string(health)
		} else if check := r.opts.healthCheck; check != nil {
			if err := check(req.Context()); err != nil {
				status, body = http.StatusServiceUnavailable, err.Error()
			}
		}
		w.Header().Set(fleet.IDHeader, r.ID().String())
		w.Header().Set("Content-Type", "text/plain")
		w.WriteHeader(status)
		io.WriteString(w, body) // An error only means that the client has disconnected.
	})
}

// healthzHandler is a distinct type so that hasOwnHandlerAt can tell it from an application's handler.
type healthzHandler http.HandlerFunc

func (h healthzHandler) ServeHTTP(w http.ResponseWriter, req *http.Request) { h(w, req) }

// Handler wraps next so that it answers health checks. If the endpoint is checked over HTTP, requests for the health
// path go to [Registration.Healthz]. All other requests go to next. Every response gets the header [fleet.IDHeader].
//
// A handler that next has for the health path is never called. Pass its check to [WithHealth] instead.
func (r *Registration) Handler(next http.Handler) http.Handler {
	healthz := r.Healthz()
	path := probePath(r.Member().Probe)
	if r.opts.healthCheck == nil && hasOwnHandlerAt(next, path) {
		r.opts.log.Warn("the application's handler for the health path is never called, so it cannot take this endpoint "+
			"out of service: pass its check to WithHealth", "path", path)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		isHealthCheck := path != "" && req.URL.Path == path
		recordRequestKind(req, isHealthCheck)
		if isHealthCheck {
			healthz.ServeHTTP(w, req)
			return
		}
		w.Header().Set(fleet.IDHeader, r.ID().String())
		next.ServeHTTP(w, req)
	})
}

// hasOwnHandlerAt reports whether h is a ServeMux with an application's handler for exactly this path.
func hasOwnHandlerAt(h http.Handler, path string) bool {
	mux, isMux := h.(*http.ServeMux)
	if !isMux || path == "" {
		return false
	}
	handler, pattern := mux.Handler(&http.Request{Method: http.MethodGet, URL: &url.URL{Path: path}})
	_, isHealthz := handler.(healthzHandler)
	return !isHealthz && strings.TrimSpace(strings.TrimPrefix(pattern, http.MethodGet)) == path
}

// probePath returns the path of health check requests as it appears in http.Request.URL.Path, or "" if the endpoint is
// not checked over HTTP.
func probePath(p fleet.Probe) string {
	if p.Kind != fleet.ProbeHTTP {
		return ""
	}
	u, err := url.ParseRequestURI(p.Path)
	if err != nil {
		return ""
	}
	return u.Path
}
