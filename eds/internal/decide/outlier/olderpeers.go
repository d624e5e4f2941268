package outlier

import (
	"net/netip"
	"slices"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
)

// A server of 0.8.0 or earlier shares no counts, and keeps the reports of an Envoy that subscribes here. Streaks are
// exchanged with such a server instead, so that a failing endpoint is still corrected during an upgrade. A server passes
// on only its own streaks, or a streak would keep itself alive.

// setPeerStreaks records the streaks that older servers have found.
func (d *Detector) setPeerStreaks(others []loadstats.ServerEvidence) {
	d.peerStreaks = make(loadstats.EndpointSet)
	for _, other := range others {
		for service, addrs := range other.Streaks {
			d.peerStreaks[service] = append(d.peerStreaks[service], addrs...)
		}
	}
}

// hasLongStreakElsewhere reports whether an older server has found a streak that is enough evidence for a penalty here.
// Servers do not exchange scores, so this relies on the failing paths, which take about as long to appear.
func (d *Detector) hasLongStreakElsewhere(service string, addr netip.AddrPort) bool {
	path, keepsFailing := d.FailingPaths()[service][addr]
	return keepsFailing && !path.OthersSucceed && slices.Contains(d.peerStreaks[service], addr)
}
