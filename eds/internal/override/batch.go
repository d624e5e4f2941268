package override

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"

	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
)

// batch is the content of one transaction, on top of the store's state.
type batch struct {
	store *Store
	now   time.Time
	clock replica.Clock
	puts  []put
	at    map[Key]int // the latest of puts for each key
	tags  map[string]etag
	keys  int // number of added keys
	force int // number of added overrides in force
	audit []Entry

	expired   []Override // by themselves
	restamped int        // number of corrected stamps

	evicted   replica.Stamp // the highest stamp evicted
	oldest    *oldest       // what may be evicted next; nil until needed
	rescanned bool          // ended overrides were already looked for
}

type put struct {
	record
	forget bool // to delete
	fresh  bool // made at this server
}

// get returns the record for k. Only the writer changes the store's records, so it needs no lock.
func (b *batch) get(k Key) record {
	if i, ok := b.at[k]; ok {
		if b.puts[i].forget {
			return record{}
		}
		return b.puts[i].record
	}
	return b.store.all[k]
}

func (b *batch) etag(service string) etag {
	if e, ok := b.tags[service]; ok {
		return e
	}
	return b.store.etags[service]
}

// create stores an override of this server with a new stamp.
func (b *batch) create(o Override) (Override, error) {
	o.Stamp = b.clock.Next(b.now)
	if o.Since.IsZero() {
		o.Since = Moment(b.now)
	}
	o.Left = 0
	o = o.begin(b.now)
	if err := o.Check(); err != nil {
		return Override{}, err
	}
	if err := o.checkSize(); err != nil {
		return Override{}, err
	}
	most := b.store.most
	if o.Kind() == OfRoute {
		most -= most / 10 // endpoints can be drained whatever a program does to routes
	}
	if err := errors.Join(b.roomToSelect(o), b.room(o, most)); err != nil {
		return Override{}, err
	}
	return b.take(o, true), nil
}

// take replaces the record for the key of o and adds an audit entry.
func (b *batch) take(o Override, fresh bool) Override {
	o.Endpoints = slices.SortedFunc(slices.Values(o.Endpoints), func(x, y Endpoint) int { return x.Addr.Compare(y.Addr) })
	was := b.get(o.Key)
	r := record{Override: o, Ended: !o.InForce(b.now) && !o.Revoked, Position: b.position(o)}.seal(o.InForce(b.now))
	b.put(put{record: r, fresh: fresh})
	if action := cmp.Or(o.steered(), actionOf(was, r)); action != "" {
		b.note(action, r, was)
	}
	b.follow(o)
	return r.Override
}

func (b *batch) put(p put) {
	was := b.get(p.Key)
	if was.Stamp.IsZero() {
		b.keys++
	}
	if p.forget {
		b.keys--
	}
	tag := b.etag(p.Service)
	if was.inForce {
		tag = tag.toggle(was)
		b.force--
	}
	if p.inForce {
		tag = tag.toggle(p.record)
		b.force++
	}
	b.tags[p.Service] = tag
	b.at[p.Key] = len(b.puts)
	b.puts = append(b.puts, p)
	if b.oldest != nil {
		b.age(p)
	}
}

// save writes b to disk, if it has changes.
func (b *batch) save() error {
	if len(b.puts) == 0 && len(b.audit) == 0 && b.evicted == b.store.evicted {
		return nil
	}
	size := b.store.keptAudit
	err := b.store.db.Update(func(tx *bbolt.Tx) error {
		bk := tx.Bucket(bucket)
		for _, p := range b.puts {
			if p.forget {
				if err := bk.Delete(diskKey(p.Key)); err != nil {
					return err
				}
				continue
			}
			p.Override = p.portable()
			v, err := json.Marshal(p.record)
			if err != nil {
				return err
			}
			if err := bk.Put(diskKey(p.Key), v); err != nil {
				return err
			}
		}
		if err := b.saveEvicted(tx); err != nil {
			return err
		}
		return size.append(tx, b.audit, b.now)
	})
	if err == nil {
		b.store.keptAudit = size
	}
	return err
}

// diskKey sorts by service, then host, with the routes first. The key of a manual list is the
// service's name alone, as in versions without other overrides.
func diskKey(k Key) []byte {
	if k.Kind() == OfList {
		return []byte(k.Service)
	}
	return []byte(k.text())
}

// keyOf returns what diskKey was made of, for a log.
func keyOf(b []byte) Key {
	service, rest, _ := strings.Cut(string(b), "\x00")
	if service != "" {
		return Key{Service: service, Endpoint: rest}
	}
	endpoint, route, _ := strings.Cut(rest, "\x00")
	return Key{Endpoint: endpoint, Route: route}
}
