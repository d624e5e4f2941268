package status

import (
	"net/netip"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

// OtherFleet lists the machines of another fleet that keep contacting a newly founded one.
type OtherFleet struct {
	FoundedAt time.Time // When this server's fleet was founded.
	Senders   []netip.Addr
}

// checkOtherFleet reports a server that has probably lost its disk and founded a second fleet at its old address.
func (s *statusBuilder) checkOtherFleet(other OtherFleet) {
	if len(other.Senders) == 0 {
		return
	}
	addresses := make([]string, len(other.Senders))
	for i, addr := range other.Senders {
		addresses[i] = addr.String()
	}
	s.addProblem(finding.KindOtherFleet, dismissible(finding.KindOtherFleet, client.Finding{
		Since: other.FoundedAt,
		Symptom: "this fleet is new, but it keeps receiving another fleet's gossip from " +
			joinFirst(maxListedPerKind, addresses),
		Advice: "if this server was rebuilt and belongs to that fleet, " +
			"stop it, run `rollcall leave`, move its --data-dir aside, and join with an invitation from " +
			"`rollcall invite --role eds` on a server of that fleet",
	}))
}
