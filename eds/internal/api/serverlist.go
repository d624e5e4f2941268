package api

import (
	"net/http"
	"strings"

	"github.com/rollcall-fleet/rollcall/eds/internal/joinserver"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// withServerList adds the API addresses of the EDS servers to the response if a joined machine asks for them, so that
// the machine can fail over to another server. joinServer may be nil.
func withServerList(next http.Handler, joinServer *joinserver.Handler) http.Handler {
	if joinServer == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(fleet.ServersHeader) != "" && joinserver.CallerKey(r) != "" {
			var addrs []string
			for _, s := range joinServer.Servers() {
				if s.HTTP != "" {
					addrs = append(addrs, s.HTTP)
				}
			}
			w.Header().Set(fleet.ServersHeader, strings.Join(addrs, ","))
		}
		next.ServeHTTP(w, r)
	})
}
