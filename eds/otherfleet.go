package eds

import (
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
)

// otherFleet returns the evidence that this server has founded a second fleet by mistake, for the status report.
func (b *baseParts) otherFleet(now time.Time) status.OtherFleet {
	if b.verifier == nil {
		return status.OtherFleet{}
	}
	foundedAt := b.verifier.Authority.FoundedAt()
	return status.OtherFleet{
		FoundedAt: foundedAt,
		Senders:   b.foreignGossip.UnknownSenders(now, foundedAt, b.opts.Gossip.Addr(), b.verifier.Store.Machines),
	}
}
