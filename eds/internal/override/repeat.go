package override

import (
	"errors"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// A write that changes nothing at this server may still change something in the fleet, because this server may have
// missed an earlier write while it was paused or cut off. It must win against that write, and otherwise look as if it
// had not happened: the override keeps its actor, time and ETag, and the audit log gets no entry.
//
// The repetition is therefore only noted in the record, which is saved but not replicated. If the missed write arrives
// later, the repetition turns out to have been a change, and is stored and replicated as one.

// repetition is the latest write that left an override as it was.
type repetition struct {
	Stamp replica.Stamp `json:"Stamp"`
	Actor string        `json:"Actor,omitempty"`
}

// errSkipped is like ErrUnchanged, for a write that this server makes on its own and that does not apply any more.
var errSkipped = errors.New("the write no longer applies")

// recordRepetition notes that actor has asked for the active override prev again.
func (b *batch) recordRepetition(prev record, actor string) {
	lead, _ := b.store.clockLead()
	prev.Repeated = &repetition{Stamp: replica.UnsharedStamp(b.now, lead, b.clock.Server), Actor: actor}
	b.stage(recordChange{record: prev})
}

// revokeAbsent stores a tombstone for an override that is not active here, because it may be active at another server.
// Users never see tombstones, so unlike a repetition this one can be replicated right away. prev is the last record for
// the key, if there is one.
func (b *batch) revokeAbsent(prev record, e Edit, reason string) error {
	tombstone := Override{Key: e.Key, Revoked: true, Actor: e.Actor, Reason: reason}
	if prev.Revoked && prev.Owner != "" { // The next declared plan has to know who first revoked the owner's override.
		tombstone.Owner = prev.Owner
		tombstone.Actor = prev.Actor
		tombstone.Reason = prev.Reason
	}
	_, err := b.create(tombstone)
	return err
}

// wasRepeatedAfter reports whether a write has asked for r again after o was made. A repetition that lies in the future
// was stamped by a wrong clock, and does not count.
func (b *batch) wasRepeatedAfter(r record, o Override) bool {
	return r.Repeated != nil && r.Repeated.Stamp.Compare(o.Stamp) > 0 && r.Repeated.Stamp.Wall <= b.now.UnixMilli()
}

// promoteRepetition stores the repetition of prev as a write of its own, which overtakes missed.
func (b *batch) promoteRepetition(prev record, missed Override) {
	o := prev.Override
	o.Stamp = prev.Repeated.Stamp
	o.Actor = prev.Repeated.Actor
	b.clock.Observe(o.Stamp)
	b.auditOvertaken(missed, record{Override: o})
	b.apply(o, true)
}
