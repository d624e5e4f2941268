package api

import (
	"net/http"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/middleware"
)

// withOperatorCheck rejects changes from an operator's machine while this server cannot tell whether that machine was
// revoked. joinServer may be nil.
func withOperatorCheck(next http.Handler, joinServer *joinserver.Handler) http.Handler {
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
