package dns

import (
	"encoding/binary"
	"math/bits"
	"net/netip"
)

// recordList contains the records of one name and type, ordered by hashAddr so that all EDS servers agree on the order.
//
// If they do not all fit in a message, the list is used like a consistent-hashing ring: each client gets the records
// that follow its position. So a client gets the same subset from every server, clients together use all endpoints
// evenly, and adding or removing an endpoint changes at most two records.
type list struct {
	records []record
	first   int // The number of leading records that have priority, and come first for every client.
}

// at returns the ith record for a client. The client's position is a fraction of 2^64.
func (l list) at(place uint64, i int) record {
	group := l.records[:l.first]
	if i >= l.first {
		group, i = l.records[l.first:], i-l.first
	}
	begin, _ := bits.Mul64(place, uint64(len(group)))
	return group[(int(begin)+i)%len(group)] // #nosec G115 -- begin is less than the length
}

// countFitting returns how many records fit in bytesLeft.
func (l list) fit(place uint64, room int) int {
	for i := range l.records {
		if room -= pointer + len(l.at(place, i).body); room < 0 {
			return i
		}
	}
	return len(l.records)
}

// hashAddr hashes an address with the splitmix64 finalizer. Adjacent addresses, which may share a machine or a zone,
// get unrelated values.
func scatter(addr netip.Addr) (x uint64) {
	b := addr.As16()
	for _, half := range [][]byte{b[:8], b[8:]} {
		x ^= binary.BigEndian.Uint64(half)
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		x ^= x >> 31
	}
	return x
}
