package override

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// Merge takes overrides of other servers. For each key the highest stamp wins, in any order of
// arrival. It returns those that were new here, once they are on disk. The error names the
// refused ones; the others are stored anyway. After ErrUnwritten they are in force, too: the
// server that the operator asked has already confirmed them.
func (s *Store) Merge(others []Override) ([]Override, error) {
	var news []Override
	var refused []error
	_, err := s.enqueue(&write{heard: true, err: errAbandoned, apply: func(b *batch) error {
		news, refused = nil, nil // another attempt if the disk fails
		for _, o := range others {
			won, err := b.merge(o)
			if err != nil {
				refused = append(refused, fmt.Errorf("%s: %w", o.Key.Name(), err))
			}
			if won {
				news = append(news, b.get(o.Key).Override)
			}
		}
		return nil
	}})
	if err != nil && !errors.Is(err, replica.ErrUnwritten) {
		return nil, err
	}
	return news, errors.Join(err, joinFew(refused))
}

// merge stores o if it is later than the override for the same key.
func (b *batch) merge(o Override) (won bool, err error) {
	if err := errors.Join(o.Stamp.Check(), o.Check()); err != nil {
		return false, err
	}
	if o.Stamp.IsTooFarAhead(b.now) && b.store.sameTime(replica.MaxAhead) {
		return false, replica.ErrAhead
	}
	o = o.begin(b.now)
	was := b.get(o.Key)
	switch c := o.Stamp.Compare(was.Stamp); {
	case c == 0, o.forgotten(b.now) && (c < 0 || !was.inForce):
		return false, nil
	case c < 0:
		b.overtake(o, was)
		return false, nil
	}
	switch unknown, inForce := was.Stamp.IsZero(), o.InForce(b.now); {
	case unknown && !inForce && b.tooOld(o):
		return false, nil
	case unknown && inForce && b.ended(o):
		err := b.end(o)
		return err == nil, err
	}
	if err := b.room(o, b.store.most); err != nil {
		return false, err
	}
	b.clock.Observe(o.Stamp)
	b.take(o, false)
	return true, nil
}

// overtake records an override that came too late, unless it was known before. When a member
// leaves, several servers revoke its overrides: one such entry is enough.
func (b *batch) overtake(o Override, by record) {
	if o.Revoked && by.Revoked || b.store.knows(o.Stamp) {
		return
	}
	for _, e := range b.audit {
		if e.Override.Stamp == o.Stamp {
			return
		}
	}
	b.note(Overtaken, record{Override: o}, by)
}

const fewErrors = 3

// joinFew joins errors of which there may be thousands.
func joinFew(errs []error) error {
	if n := len(errs); n > fewErrors {
		errs = append(errs[:fewErrors:fewErrors], fmt.Errorf("and %d more", n-fewErrors))
	}
	return errors.Join(errs...)
}

// Version implements share.Record.
func (o Override) Version() (id string, made replica.Stamp) { return o.ID, o.Stamp }

// Length implements share.Record.
func (o Override) Length() int {
	return 300 + len(o.Reason) + 160*len(o.Endpoints) + 64*(len(o.Tags)+len(o.To))
}

// Encode encodes overrides for another server.
func Encode(list []Override) ([]byte, error) {
	sent := make([]Override, len(list))
	for i, o := range list {
		sent[i] = o.portable()
	}
	return json.Marshal(sent)
}

// Decode decodes what Encode returned. It comes from the network, so every override is checked: the
// error names those that are left out. A later version may send what this one does not know, beside
// what it does.
func Decode(b []byte) ([]Override, error) {
	var sent []json.RawMessage
	if err := json.Unmarshal(b, &sent); err != nil {
		return nil, fmt.Errorf("overrides of another server: %w", err)
	}
	list, refused := make([]Override, 0, len(sent)), []error(nil)
	for i, b := range sent {
		o, err := decode(b)
		if err != nil {
			refused = append(refused, fmt.Errorf("override %d of another server: %w", i, err))
			continue
		}
		list = append(list, o)
	}
	return list, joinFew(refused)
}

func decode(b []byte) (o Override, err error) {
	if err := json.Unmarshal(b, &o); err != nil {
		return o, err
	}
	if o.Stamp.Wall <= 0 {
		return o, errors.New("it has no stamp")
	}
	o = o.exact()
	return o, o.Check()
}
