package healthcheck

import (
	"hash/fnv"
	"io"
	"net/netip"
	"time"
)

// Turn is one process's slot in a round-robin schedule, which lets several processes check the same application without
// multiplying its load. The process is number Index of Count. The zero value means that it is the only one.
//
// The processes do not coordinate, but derive their slots from the clock. For example, with three processes and an
// interval of one second, each checks every three seconds, one second after the previous one.
type Turn struct{ Index, Count int }

// Next returns when this process should next check the application at addr, after a check that has just finished.
// Checks by all processes together are one interval apart. If the check took longer than that, the interval is doubled
// until it fits, because overlapping checks would keep the application constantly busy. Every other process gets its
// turn before this one checks again.
func (t Turn) Next(now time.Time, addr netip.AddrPort, interval, checkDuration time.Duration) time.Time {
	for checkDuration > interval {
		interval *= 2
	}
	// Allow time for each of the other processes to run a check that takes as long as this one did.
	now = now.Add(checkDuration * time.Duration(max(t.Count, 1)-1))
	period := interval * time.Duration(max(t.Count, 1))
	// This process's slots are the times at which the Unix time, modulo period, equals offset.
	offset := addrOffset(addr)%interval + time.Duration(t.Index)*interval
	wait := (offset - time.Duration(now.UnixNano())%period + period) % period
	if wait == 0 {
		wait = period
	}
	return now.Add(wait)
}

// addrOffset hashes an address to an offset in the schedule. Every process computes the same offset.
func addrOffset(addr netip.AddrPort) time.Duration {
	h := fnv.New64a()
	_, _ = io.WriteString(h, addr.String()) // Writing to a hash never fails.
	return time.Duration(h.Sum64() >> 1)
}
