package gossip

import (
	"net/netip"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip/internal/message"
)

// lockOutTime is longer than an EDS server takes to find out which members and agents a removed key has locked out,
// meaning that they have none of the remaining keys and can no longer gossip.
const lockOutTime = time.Minute

// keyRemovalLog records the gossip keys that an operator removed while this process was running. An EDS server repeats
// them to peers that were down or partitioned at the time, because those peers may remember members that have since
// been locked out.
type keyRemovalLog struct {
	keys     []Fingerprint           // The most recent removals, at most maxKeyringSize.
	informed map[uuid.UUID]time.Time // Live EDS servers that know about all of the removals, and since when.
	// The gossip addresses of the servers that have been informed for lockOutTime. They are not told again after a
	// restart, because they would take every agent that happens to be stopped at that time for one that is locked out.
	finished map[netip.AddrPort]bool

	lastNonce uuid.UUID      // Nonce of the query for the last key. An answer to it acknowledges the whole list.
	answers   chan KeyAnswer // Receives the answers to lastNonce.
}

func newKeyRemovalLog() *keyRemovalLog {
	return &keyRemovalLog{lastNonce: uuid.New(), answers: make(chan KeyAnswer, keyQueryQueueSize)}
}

// add records a removed key. The given servers count as informed, because they receive the original query.
func (r *keyRemovalLog) add(key Fingerprint, servers []*fleet.Member) {
	r.keys = append(r.keys, key)
	r.keys = r.keys[max(0, len(r.keys)-maxKeyringSize):]
	r.informed = make(map[uuid.UUID]time.Time)
	r.finished = make(map[netip.AddrPort]bool)
	for _, m := range servers {
		r.informed[m.ID] = time.Now()
	}
}

// refreshUninformed processes the acknowledgements that have arrived, and returns those of the liveServers that have
// not yet acknowledged the removals. It forgets the acknowledgements of all other servers, so a server that was lost
// before it had finished is informed again when it returns.
func (r *keyRemovalLog) refreshUninformed(liveServers []*fleet.Member) (uninformed []*fleet.Member) {
	for len(r.answers) > 0 {
		r.informed[(<-r.answers).Member] = time.Now()
	}
	informed := r.informed
	r.informed = make(map[uuid.UUID]time.Time, len(liveServers))
	for _, m := range liveServers {
		since, isInformed := informed[m.ID]
		switch {
		case r.finished[m.Gossip]:
		case !isInformed:
			uninformed = append(uninformed, m)
		case time.Since(since) >= lockOutTime:
			r.finished[m.Gossip] = true
		default:
			r.informed[m.ID] = since
		}
	}
	return uninformed
}

// otherServers returns the live EDS servers other than this process.
func (p *Pool) otherServers() (alive []*fleet.Member) {
	for _, m := range p.members.list() {
		if m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.ID != p.id {
			alive = append(alive, m)
		}
	}
	return alive
}

// resendKeyRemovals repeats the key removals to every EDS server that has not acknowledged them. It does not wait for
// answers, and is called periodically.
func (p *Pool) resendKeyRemovals() {
	p.keyMu.Lock()
	if p.keyRemovals == nil || len(p.keyRemovals.keys) == 0 {
		p.keyMu.Unlock()
		return
	}
	uninformed, keys := p.keyRemovals.refreshUninformed(p.otherServers()), slices.Clone(p.keyRemovals.keys)
	p.keyMu.Unlock()
	for _, m := range uninformed {
		if err := p.sendKeyRemovals(m, keys); err != nil {
			p.log.Debug("could not tell an EDS server of a removed gossip key", "server", m.ID, "err", err)
		}
	}
}

func (p *Pool) sendKeyRemovals(m *fleet.Member, keys []Fingerprint) error {
	for i, key := range keys {
		q := KeyQuery{Op: RemoveKey, Fingerprint: key, nonce: uuid.New()}
		if i == len(keys)-1 {
			q.nonce = p.keyRemovals.lastNonce
		}
		if err := p.send(m, message.Message{
			Kind:   message.KeyQuery,
			Member: m.ID,
			Sender: p.id,
			Body:   q.encode(),
		}); err != nil {
			return err
		}
	}
	return nil
}
