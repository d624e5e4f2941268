package status

import (
	"fmt"
	"net/netip"

	"github.com/rollcall-fleet/rollcall/fleet"
)

// minCrowd is the number of unanswered members at one address from which a gossip storm is a likely cause.
const minCrowd = 24

// adviseOnCrowds returns, by service, the text to append to the finding about its rejected members. A service has one
// if it shares in a crowd of members that have not answered their challenges. The members of all services count
// together, because they compete for their machine's CPU time.
func adviseOnCrowds(in Input) map[string]string {
	var unanswered []*fleet.Member
	countAt := make(map[netip.Addr]int)
	for _, m := range in.Snapshot.Members {
		if m.IsUnanswered && in.Now.Sub(m.Since) >= admissionGracePeriod {
			unanswered = append(unanswered, m)
			countAt[m.Gossip.Addr()]++
		}
	}
	advice := make(map[string]string)
	for _, m := range unanswered {
		if addr := m.Gossip.Addr(); countAt[addr] >= minCrowd && advice[m.Service] == "" {
			advice[m.Service] = fmt.Sprintf("%d members at %s have not answered, so that machine may be losing UDP packets; "+
				"if it is short of CPU time instead, run fewer upstreams on it, or change a fleet that uses lan to --profile wan",
				countAt[addr], addr)
		}
	}
	return advice
}
