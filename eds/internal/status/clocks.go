package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
)

const clockEffect = ", so overrides will expire at different times"

// serverClock says how far the clock of the EDS server at a gossip address is ahead of this server's.
type serverClock struct {
	address string
	offset  time.Duration
}

func (c serverClock) distanceTo(other serverClock) time.Duration {
	return (c.offset - other.offset).Abs()
}

// checkClocks reports the EDS servers whose clock differs from that of the majority, which may include this server. If
// no majority singles out a server, it reports each difference from this server's clock and names both servers.
func (s *statusBuilder) checkClocks(in Input) {
	own := serverClock{address: in.GossipAddr}
	clocks := []serverClock{own}
	for _, peer := range in.Servers {
		if peer.Reached {
			clocks = append(clocks, serverClock{peer.Address, peer.Offset})
		}
	}
	// If a majority agrees, the median is one of its clocks.
	slices.SortStableFunc(clocks, func(a, b serverClock) int { return cmp.Compare(a.offset, b.offset) })
	median := clocks[len(clocks)/2]
	wrong := clocksApartFrom(median, clocks)
	isMinority := len(wrong) > 0 && 2*len(wrong) < len(clocks)
	if isMinority {
		for _, c := range wrong {
			s.addProblem(finding.KindClockSkew, client.Finding{
				Name: c.address,
				Symptom: fmt.Sprintf("the clock of EDS server %s is off by %s from the majority%s",
					c.address, roundDuration(c.distanceTo(median)), clockEffect),
				Advice: "check NTP",
			})
		}
		return
	}
	for _, c := range clocksApartFrom(own, clocks) {
		s.addProblem(finding.KindClockSkew, client.Finding{
			Name: c.address,
			Symptom: fmt.Sprintf("the clocks of EDS servers %s and %s differ by %s%s",
				min(own.address, c.address), max(own.address, c.address), roundDuration(c.distanceTo(own)), clockEffect),
			Advice: "check NTP",
		})
	}
}

// clocksApartFrom returns the clocks that differ from the reference by more than maxClockOffset.
func clocksApartFrom(reference serverClock, clocks []serverClock) (apart []serverClock) {
	for _, c := range clocks {
		if c.distanceTo(reference) > maxClockOffset {
			apart = append(apart, c)
		}
	}
	return apart
}
