package consulapi

import (
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/internal/util/backoff"
)

// backlogTime is how long a server that has resumed from a pause may take to read what waited in a connection, up to the
// end of that connection.
const backlogTime = time.Second

// isAbandoned reports whether an agent has given up on a request while this server was paused. Such a request is still in
// the socket when the server resumes, but the agent has repeated it at another server, and may have sent later requests
// there. Applying it now would undo those. For example, a deregistration would remove the next registration.
//
// The agent closes the connection when it gives up, which cancels the request once the server has read that far.
func (a *Agent) isAbandoned(r *http.Request) bool {
	if !isRelayed(r) || a.opts.KnowledgeSince(time.Now().Add(-backlogTime)).MayTrustTiming() {
		return false
	}
	return backoff.Sleep(r.Context(), backlogTime) != nil
}
