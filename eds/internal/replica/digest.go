// Package replica has what the replicated stores of an EDS server share. Each is a last-writer-wins map: its records
// are ordered by a hybrid logical clock, and two servers compare bucketed checksums to find the records that differ.
package replica

import (
	"errors"
	"fmt"
	"strconv"
)

// Buckets is how many parts the keys are divided into to compare two servers.
const Buckets = 256

// Digest has a checksum for each bucket of a store, tombstones included: two servers with equal digests have the same
// records.
type Digest [Buckets]uint64

// FormatID formats the id of a record.
func FormatID(n uint64) string { return fmt.Sprintf("%016x", n) }

// ParseID parses what FormatID returned.
func ParseID(id string) (uint64, error) {
	n, err := strconv.ParseUint(id, 16, 64)
	if err != nil || FormatID(n) != id {
		return 0, fmt.Errorf("id %.60q is not 16 hexadecimal digits", id)
	}
	return n, nil
}

// ErrUnwritten is returned for an override that is in force until this server stops, but is
// not on disk.
var ErrUnwritten = errors.New("it cannot be written, and is in force after a restart only once another server has sent it again")
