package middleware

import (
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
)

func classifyConsul(method, path string) requestKind {
	switch {
	case method != http.MethodGet && method != http.MethodHead:
		return kindRegister
	case strings.HasPrefix(path, "/v1/agent/"):
		return kindConsulAgent
	default:
		return kindConsulRead
	}
}

// isConsul reports whether a request is for the Consul-compatible API. Consul clients send their token in a different
// header, and expect plain-text errors.
func isConsul(r *http.Request) bool { return regapi.IsConsul(r.URL.EscapedPath()) }

// emptyBasic is the Authorization header that Prometheus sends alongside a Consul token when it has no user name or
// password.
const emptyBasic = "Basic Og=="

// useConsulToken copies the X-Consul-Token header to the Authorization header.
func useConsulToken(h http.Header) {
	if token := h.Get("X-Consul-Token"); token != "" {
		h.Set("Authorization", "Bearer "+token)
	} else if h.Get("Authorization") == emptyBasic {
		h.Del("Authorization")
	}
}

// writeText sends the rejection as Consul would: in plain text, and with status 403 for both missing and insufficient
// credentials.
func (rej *rejection) writeText(w http.ResponseWriter) {
	detail, status := rej.detail, rej.status
	if rej.reason == RefusedIdentity || rej.reason == RefusedRole {
		detail, status = "Permission denied: "+detail, http.StatusForbidden
	}
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, detail, status)
}
