package override

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Merge applies overrides from other servers, using last-writer-wins: for each key, the override with the highest stamp
// (version timestamp) is kept. It returns those that it accepted, once they are on disk. Invalid overrides are reported
// in the error and do not prevent the others from being stored.
//
// If the disk write fails, the error is replica.ErrUnwritten and the overrides still take effect in memory, because the
// server that the operator used has already confirmed them. Run saves them when the disk works again.
func (s *Store) Merge(others []Override) ([]Override, error) {
	var accepted []Override
	var rejected []error
	_, err := s.enqueue(&pendingWrite{bestEffort: true, err: errAbandoned, apply: func(b *batch) error {
		accepted, rejected = nil, nil // This function runs again if the disk write fails.
		for _, o := range others {
			won, err := b.merge(o)
			if err != nil {
				rejected = append(rejected, fmt.Errorf("%s: %w", o.Key.Name(), err))
			}
			if won {
				accepted = append(accepted, b.get(o.Key).Override)
			}
		}
		return nil
	}})
	if err != nil && !errors.Is(err, replica.ErrUnwritten) {
		return nil, err
	}
	return accepted, errors.Join(err, joinLimited(rejected))
}

// merge stores o if its stamp is higher than that of the current override for its key. An old override whose key is
// unknown here may have been evicted, and is dropped or revoked instead (see evict.go).
func (b *batch) merge(o Override) (won bool, err error) {
	if err := errors.Join(o.Stamp.Check(), o.Check()); err != nil {
		return false, err
	}
	if o.Stamp.IsTooFarAhead(b.now) && b.store.clocksAgree(replica.MaxAhead) {
		return false, replica.ErrAhead
	}
	o = o.startClocks(b.now)
	prev := b.get(o.Key)
	switch c := o.Stamp.Compare(prev.Stamp); {
	// Ignore a duplicate, and an override that ended long ago unless it still has to end an active one here.
	case c == 0, o.isPastRetention(b.now) && (c < 0 || !prev.active):
		return false, nil
	case c < 0:
		b.auditOvertaken(o, prev)
		return false, nil
	case b.wasRepeatedAfter(prev, o):
		b.promoteRepetition(prev, o)
		return false, nil
	}
	switch unknown, active := prev.Stamp.IsZero(), o.IsActive(b.now); {
	case unknown && !active && b.dropIfOldest(o):
		return false, nil
	case unknown && active && b.mayHaveBeenEvicted(o):
		err := b.revokeStale(o)
		return err == nil, err
	}
	if err := b.makeRoom(o, b.store.maxActive); err != nil {
		return false, err
	}
	b.clock.Observe(o.Stamp)
	b.apply(o, false)
	return true, nil
}

// auditOvertaken records that o had no effect because it arrived after winner, a later override for the same key. It
// does nothing if o is already in the audit log. A tombstone that loses to another tombstone is skipped too, because
// several servers revoke the overrides of a member that leaves.
func (b *batch) auditOvertaken(o Override, winner record) {
	if o.Revoked && winner.Revoked || b.store.isAudited(o.Stamp) {
		return
	}
	for _, e := range b.audit {
		if e.Override.Stamp == o.Stamp {
			return
		}
	}
	b.addAudit(Overtaken, record{Override: o}, winner)
}

const maxJoinedErrors = 3

// joinLimited joins the first few errors and counts the rest, of which there may be thousands.
func joinLimited(errs []error) error {
	if n := len(errs); n > maxJoinedErrors {
		errs = append(errs[:maxJoinedErrors:maxJoinedErrors], fmt.Errorf("and %d more", n-maxJoinedErrors))
	}
	return errors.Join(errs...)
}

// Version implements antientropy.Record.
func (o Override) Version() (id string, stamp replica.Stamp) { return o.ID, o.Stamp }

// Length implements antientropy.Record. It estimates the size of o's JSON in bytes, from typical sizes of the fixed
// fields, of an endpoint, and of a tag or target.
func (o Override) Length() int {
	return 300 + len(o.Reason) + 160*len(o.Endpoints) + 64*(len(o.Tags)+len(o.To))
}

// Encode encodes overrides for another server.
func Encode(list []Override) ([]byte, error) {
	sent := make([]Override, len(list))
	for i, o := range list {
		sent[i] = o.withPortableReason().withSettingsMarker()
	}
	return json.Marshal(sent)
}

// Decode decodes the output of Encode. The data comes from the network, so every override is validated. Invalid ones
// are skipped and reported in the error, because a newer version may mix unknown kinds with known ones.
func Decode(b []byte) ([]Override, error) {
	var sent []json.RawMessage
	if err := json.Unmarshal(b, &sent); err != nil {
		return nil, fmt.Errorf("overrides of another server: %w", err)
	}
	list, rejected := make([]Override, 0, len(sent)), []error(nil)
	for i, b := range sent {
		o, err := decode(b)
		if err != nil {
			rejected = append(rejected, fmt.Errorf("override %d of another server: %w", i, err))
			continue
		}
		list = append(list, o)
	}
	return list, joinLimited(rejected)
}

func decode(b []byte) (o Override, err error) {
	if err := json.Unmarshal(b, &o); err != nil {
		return o, err
	}
	if o.Stamp.Wall <= 0 {
		return o, errors.New("it has no stamp")
	}
	o = o.withExactReason().withoutSettingsMarker()
	return o, o.Check()
}
