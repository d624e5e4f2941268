package middleware

import (
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/internal/agentproto/regapi"
)

func kindOfCatalog(method, path string) kind {
	switch {
	case method != http.MethodGet && method != http.MethodHead:
		return registering
	case strings.HasPrefix(path, "/v1/agent/"):
		return own
	default:
		return catalog
	}
}

// isConsul reports whether a request is one of Consul's API. Its readers know Consul's way to send a
// token, and show errors as they are.
func isConsul(r *http.Request) bool { return regapi.IsConsul(r.URL.EscapedPath()) }

// emptyBasic is what Prometheus sends beside the token when it has no user and no password.
const emptyBasic = "Basic Og=="

// takeToken makes Consul's token the one of the request.
func takeToken(h http.Header) {
	if token := h.Get("X-Consul-Token"); token != "" {
		h.Set("Authorization", "Bearer "+token)
	} else if h.Get("Authorization") == emptyBasic {
		h.Del("Authorization")
	}
}

// answerPlainly writes the refusal as Consul does: as text, and without the difference between a token
// that is missing and one that is not enough.
func (n *refusal) answerPlainly(w http.ResponseWriter) {
	detail, status := n.detail, n.status
	if n.reason == RefusedIdentity || n.reason == RefusedRole {
		detail, status = "Permission denied: "+detail, http.StatusForbidden
	}
	w.Header().Set("Cache-Control", "no-store")
	http.Error(w, detail, status)
}
