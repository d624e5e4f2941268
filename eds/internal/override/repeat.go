package override

import "github.com/rollcall-fleet/rollcall/eds/internal/replica"

// A repetition is a write that asks for an override which this server already has. It changes nothing here, but may
// still change something in the fleet, because this server may have missed a write while it was paused or cut off:
//
//  1. An endpoint is drained, and servers A and B both have that override.
//  2. An operator revokes the drain at B. The revocation does not reach A yet.
//  3. An operator drains the endpoint again at A, where this is a repetition.
//  4. The revocation reaches A. The endpoint must stay drained, because step 3 was the last write.
//
// Usually no write was missed, and a repetition must then look as if it had not happened: the override keeps its actor,
// time and ETag, and the audit log gets no entry. Step 3 therefore only notes the repetition in the record, which is
// saved but not replicated (recordRepetition). Step 4 turns it into a real write (promoteRepetition).

// repetition is the latest write that left an override as it was.
type repetition struct {
	Stamp replica.Stamp `json:"Stamp"`
	Actor string        `json:"Actor,omitempty"`
}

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
	// If the override was declared in a file, keep who first revoked it. When the owner applies the file again, a
	// revocation by someone else is reported as a conflict.
	if prev.Revoked && prev.Owner != "" {
		tombstone.Owner = prev.Owner
		tombstone.Actor = prev.Actor
		tombstone.Reason = prev.Reason
	}
	_, err := b.create(tombstone)
	return err
}

// wasRepeatedAfter reports whether prev has a repetition that is later than missed, a write from another server. A
// repetition never wins against a new or changed login, or the "internal" that is stored with it, because the operator got no
// warning that the write would publish the service or bring back a revoked user.
func (b *batch) wasRepeatedAfter(prev record, missed Override) bool {
	addsLogin := missed.RequiresLogin() && missed.ForwardAuth != prev.ForwardAuth
	addsInternal := missed.IsInternal() && !prev.IsInternal()
	if prev.Repeated == nil || addsLogin || addsInternal {
		return false
	}
	isLater := prev.Repeated.Stamp.Compare(missed.Stamp) > 0
	isFromWrongClock := prev.Repeated.Stamp.Wall > b.now.UnixMilli()
	return isLater && !isFromWrongClock
}

// promoteRepetition stores the repetition of prev as a write of its own, and audits missed as having lost to it.
func (b *batch) promoteRepetition(prev record, missed Override) {
	o := prev.Override
	o.Stamp = prev.Repeated.Stamp
	o.Actor = prev.Repeated.Actor
	if !o.IsTemporary() {
		o.Basis, o.Uncovered = nil, nil
	}
	b.clock.Observe(o.Stamp)
	b.auditOvertaken(missed, record{Override: o})
	b.apply(o, true /* local */)
}
