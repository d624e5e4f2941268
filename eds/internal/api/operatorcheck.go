package api

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

// WithOperatorCheck rejects changes from an operator's machine while this server cannot tell whether that machine was
// revoked. Every port that accepts machines' certificates for changes needs it. joinServer may be nil.
func WithOperatorCheck(next http.Handler, joinServer *joinserver.Handler) http.Handler {
	if joinServer == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if middleware.IsChange(r) {
			if err := joinServer.CheckOperator(r); err != nil {
				asProblem(err).Write(w)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
