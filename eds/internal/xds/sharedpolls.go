package xds

import (
	"math"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// acknowledgeFromPeer records that a REST client reported q.version to another EDS server. Versions are hashes of the
// content, so they mean the same on every server. A version that this server would not send acknowledges nothing.
func (s *Server) acknowledgeFromPeer(c *ledger.Account, q pollQuery) {
	current, ready := s.cache.Lookup(q.names, "", q.variant, q.audience)
	if !ready {
		return
	}
	defer s.ledger.Signal()
	if c.Acks.WasSentVersion(q.version) {
		c.Acks.AckPoll(q.version, current.LedgerEntry(""))
	}
	// The other server may have listed departed endpoints as unhealthy: either all that the client had, or only those
	// that linger until their requests finish.
	onlyLingering := func(string) uint64 { return math.MaxUint64 }
	for _, ackedSeq := range []func(name string) uint64{nil, c.Acks.AckedSeq, onlyLingering} {
		if ackedSeq != nil {
			current.RebuildWithDeparted(ackedSeq, time.Now())
		}
		if q.version == current.Version || q.variant.Filter.Version(q.version) == current.Version {
			current.Version = q.version
			c.Acks.RecordPollResponse(q.version, current.LedgerEntry(""))
			return
		}
	}
}
