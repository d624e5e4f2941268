package run

import (
	"time"

	"github.com/rollcall-fleet/rollcall/internal/sys/systemd"
	"github.com/rollcall-fleet/rollcall/internal/util/draintime"
	"github.com/rollcall-fleet/rollcall/upstream"
)

const (
	// acceptanceInterval is how often the status is read until the EDS servers have accepted the endpoint.
	acceptanceInterval = 50 * time.Millisecond

	// rejectionGracePeriod is how long to wait for the other EDS servers once the first has accepted the endpoint. A
	// server reports a rejection only after RejectionDelay, so this must be longer. It is limited because a server that
	// cannot connect to this process reports nothing.
	rejectionGracePeriod = draintime.RejectionDelay + 2*time.Second
)

// acceptance follows whether the EDS servers accept a new endpoint, which rolling-restart waits for. A server shows
// that it does by connecting to the gossip port. Unlike a receipt, that also happens if the endpoint is drained or no
// Envoy uses its service.
type acceptance struct {
	firstAt time.Time // When the first server was seen to accept the endpoint. Zero until then.
}

// judge returns the notification that describes the endpoint to the service manager:
//
//	Rejected    a server has rejected the endpoint
//	Serving     all servers have accepted it, or some have and the others have had their time
//	NotServing  no server has accepted it in time
//	Pending     otherwise
func (a *acceptance) judge(s upstream.Status, now time.Time, isOverdue bool) string {
	// Unlinked lists the servers that have not connected. Ready means that a server has sent a receipt.
	linked := s.EDSServers - len(s.Unlinked)
	isAccepted := linked > 0 || s.Ready
	if isAccepted && a.firstAt.IsZero() {
		a.firstAt = now
	}
	othersHadTime := isOverdue || now.Sub(a.firstAt) >= rejectionGracePeriod
	switch {
	case s.Refused != "":
		return systemd.Rejected
	case isAccepted && (len(s.Unlinked) == 0 || othersHadTime):
		return systemd.Serving
	case isOverdue:
		return systemd.NotServing
	default:
		return systemd.Pending
	}
}
