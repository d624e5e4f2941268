// Package replica has the types that the replicated stores of an EDS server have in common. Each store is a
// last-writer-wins map whose records are ordered by a hybrid logical clock. Two servers compare bucketed checksums to
// find the records that differ (see package antientropy).
package replica

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
)

// Buckets is the number of buckets that keys are hashed into when two servers compare their stores.
const Buckets = 256

// Digest has a checksum for each bucket of a store, tombstones included: two servers with equal digests have the same
// records.
type Digest [Buckets]uint64

// FormatID formats the id of a record.
func FormatID(n uint64) string { return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, n)) }

// ParseID parses what FormatID returned.
func ParseID(id string) (uint64, error) {
	n, err := strconv.ParseUint(id, 16, 64)
	if err != nil || FormatID(n) != id {
		return 0, fmt.Errorf("id %.60q is not 16 hexadecimal digits", id)
	}
	return n, nil
}

// ErrUnwritten is returned for a change that has taken effect in memory but could not be written to disk.
var ErrUnwritten = errors.New(
	"it cannot be written, and is in force after a restart only once another server has sent it again")
