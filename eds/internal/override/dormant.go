package override

import (
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A server can be offline for longer than tombstoneRetention, and then returns with overrides that have ended meanwhile.
// The record of an ended override is therefore not deleted after that period. It becomes dormant, and stays until eviction
// needs its space (see evict.go).
//
// A dormant record is hidden from the store's users, as if it had been deleted. It is left out of anti-entropy too, because
// a 0.10.0 server leaves it out, and the digests would otherwise never match.
// It is sent only in reply to an older version that is still active (see batch.merge). A server accepts it then,
// whatever its age, because it ends an active override.

// canBeDormant reports whether the record with key k is kept after its retention period. An override for a process cannot
// come back into effect. Claims and control records have an effect although they are tombstones, and must lose it.
func (k Key) canBeDormant() bool {
	switch k.Kind() {
	case KindClaim, KindCourse, KindRollback:
		return false
	default:
		return !k.TargetsProcess()
	}
}

// TargetsProcess reports whether k specifies an endpoint by the UUID of its process.
func (k Key) TargetsProcess() bool { return uuid.Validate(k.Endpoint) == nil }

// isDormantAt depends only on the time, so a record wakes up again when a clock that was ahead is corrected.
func (r record) isDormantAt(now time.Time) bool {
	return !r.active && r.canBeDormant() && r.isPastRetention(now)
}

// VersionHash implements replica.Entry. A dormant record contributes nothing to the digest.
func (r record) VersionHash() replica.VersionHash {
	if r.isDormant {
		return replica.VersionHash{}
	}
	return r.sum
}

// awakeRecord returns the record for k, or the zero value if that record is dormant. The caller holds mu.
func (s *Store) awakeRecord(k Key) record {
	if r := s.records.Get(k); !r.isDormant {
		return r
	}
	return record{}
}
