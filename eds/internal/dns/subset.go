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
type recordList struct {
	records []record
	// The number of leading records that are in the preferred availability zone. They come first for every client.
	numPreferred int
}

// recordForClient returns the ith record for the client at the given position on the ring. The position is a fraction
// of 2^64.
func (l recordList) recordForClient(position uint64, i int) record {
	group := l.records[:l.numPreferred]
	if i >= l.numPreferred {
		group, i = l.records[l.numPreferred:], i-l.numPreferred
	}
	begin, _ := bits.Mul64(position, uint64(len(group)))
	return group[(int(begin)+i)%len(group)] // #nosec G115 -- begin is less than the length
}

// countFitting returns how many records fit in bytesLeft for the client at the given position on the ring.
func (l recordList) countFitting(position uint64, bytesLeft int) int {
	for i := range l.records {
		if bytesLeft -= l.recordForClient(position, i).size(); bytesLeft < 0 {
			return i
		}
	}
	return len(l.records)
}

// hashAddr hashes an address with the splitmix64 finalizer. Adjacent addresses, which may share a machine or a zone,
// get unrelated values.
func hashAddr(addr netip.Addr) (x uint64) {
	b := addr.As16()
	for _, half := range [][]byte{b[:8], b[8:]} {
		x ^= binary.BigEndian.Uint64(half)
		x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
		x = (x ^ x>>27) * 0x94d049bb133111eb
		x ^= x >> 31
	}
	return x
}
