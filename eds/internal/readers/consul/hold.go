package consul

import (
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const writeTime = 30 * time.Second // How long a reader may take to receive its response.

// block implements a blocking query. It returns when e is superseded or the query's wait time has passed.
func (s *Server) hold(w http.ResponseWriter, r *http.Request, q query, e edition) *refusal {
	party := fleet.PartyOf(r.RemoteAddr)
	if !s.places.TryAcquire(party) {
		s.opts.Refused(RefusedBlocking)
		return full
	}
	defer s.places.Release(party)
	most := q.hold()
	control := http.NewResponseController(w) // Errors only mean that the server has no deadlines to extend.
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Now().Add(most + writeTime))
	end := time.NewTimer(most)
	defer end.Stop()
	select {
	case <-e.over:
	case <-e.renamed:
	case <-end.C:
	case <-s.closed.Done():
	case <-r.Context().Done(): // The reader has disconnected, or is no longer authorized.
		return denied
	}
	return nil
}
