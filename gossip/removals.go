package gossip

import (
	"slices"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// keyRemovalLog records the gossip keys that an operator removed while this process was running. An EDS server repeats
// them to peers that were down or partitioned at the time, because those peers may remember members that have since
// been locked out.
type removals struct {
	keys []Fingerprint      // The most recent removals, at most maxKeyringSize.
	told map[uuid.UUID]bool // Live EDS servers that know about all of the removals.

	last    uuid.UUID      // Nonce of the query for the last key. An answer to it acknowledges the whole list.
	answers chan KeyAnswer // Receives the answers to lastNonce.
}

func newRemovals() *removals {
	return &removals{last: uuid.New(), answers: make(chan KeyAnswer, keyQueries)}
}

// add records a removed key. The given servers count as informed, because they receive the original query.
func (r *removals) add(key Fingerprint, servers []*fleet.Member) {
	r.keys = append(r.keys, key)
	r.keys = r.keys[max(0, len(r.keys)-maxKeysHeld):]
	r.told = make(map[uuid.UUID]bool)
	for _, m := range servers {
		r.told[m.ID] = true
	}
}

// uninformed returns the servers in alive that have not yet acknowledged the removals. That includes any server that
// was lost and has returned.
func (r *removals) untold(alive []*fleet.Member) (late []*fleet.Member) {
	for len(r.answers) > 0 {
		r.told[(<-r.answers).Member] = true
	}
	told := r.told
	r.told = make(map[uuid.UUID]bool, len(alive))
	for _, m := range alive {
		if told[m.ID] {
			r.told[m.ID] = true
		} else {
			late = append(late, m)
		}
	}
	return late
}

// otherServers returns the live EDS servers other than this process.
func (p *Pool) servers() (alive []*fleet.Member) {
	for _, m := range p.members.list() {
		if m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.ID != p.id {
			alive = append(alive, m)
		}
	}
	return alive
}

// resendKeyRemovals repeats the key removals to every EDS server that has not acknowledged them. It does not wait for
// answers, and is called periodically.
func (p *Pool) repeatRemovals() {
	p.keying.Lock()
	if p.removals == nil || len(p.removals.keys) == 0 {
		p.keying.Unlock()
		return
	}
	late, keys := p.removals.untold(p.servers()), slices.Clone(p.removals.keys)
	p.keying.Unlock()
	for _, m := range late {
		if err := p.repeatTo(m, keys); err != nil {
			p.log.Debug("could not tell an EDS server of a removed gossip key", "server", m.ID, "err", err)
		}
	}
}

func (p *Pool) repeatTo(m *fleet.Member, keys []Fingerprint) error {
	for i, key := range keys {
		q := KeyQuery{Op: RemoveKey, Fingerprint: key, nonce: uuid.New()}
		if i == len(keys)-1 {
			q.nonce = p.removals.last
		}
		if err := p.send(m, message.Message{Kind: message.KeyQuery, Member: m.ID, Sender: p.id, Body: q.encode()}); err != nil {
			return err
		}
	}
	return nil
}
