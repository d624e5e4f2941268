package consul

import (
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const writeTimeout = 30 * time.Second // How long a reader may take to receive its response.

// block implements a blocking query, which is Consul's term for long polling. It returns when the given version of the
// list is superseded, or when the query's wait time has passed.
func (s *Server) block(w http.ResponseWriter, r *http.Request, q query, version listVersion) *apiError {
	party := fleet.PartyOf(r.RemoteAddr)
	if !s.blockingSlots.TryAcquire(party) {
		s.opts.Refused(RefusedBlocking)
		return errTooManyBlocking
	}
	defer s.blockingSlots.Release(party)
	timeout := q.blockTimeout()
	control := http.NewResponseController(w) // Errors only mean that the server has no deadlines to extend.
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Now().Add(timeout + writeTimeout))
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-version.superseded:
	case <-version.namesChanged:
	case <-timer.C:
	case <-s.closed.Done():
	case <-r.Context().Done(): // The reader has disconnected, or is no longer authorized.
		return errDenied
	}
	return nil
}
