package consul

import (
	"net/http"
	"time"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const writeTime = 30 * time.Second // for a reader to receive its answer

// hold returns once e is over, or the time of q.
func (s *Server) hold(w http.ResponseWriter, r *http.Request, q query, e edition) *refusal {
	party := fleet.PartyOf(r.RemoteAddr)
	if !s.places.TryAcquire(party) {
		s.opts.Refused(RefusedBlocking)
		return full
	}
	defer s.places.Release(party)
	most := q.hold()
	control := http.NewResponseController(w) // a server without deadlines has none to move
	_ = control.SetReadDeadline(time.Time{})
	_ = control.SetWriteDeadline(time.Now().Add(most + writeTime))
	end := time.NewTimer(most)
	defer end.Stop()
	select {
	case <-e.over:
	case <-e.renamed:
	case <-end.C:
	case <-s.closed.Done():
	case <-r.Context().Done(): // the reader has left, or may no longer ask
		return denied
	}
	return nil
}
