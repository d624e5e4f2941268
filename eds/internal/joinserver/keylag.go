package joinserver

import "time"

// keyLag records for how long this server may have accepted a revoked machine's gossip key. A server that was down or
// cut off keeps the old key beyond the end of the rotation, so the machine's agent can still register endpoints there.
type keyLag struct {
	started time.Time            // When this server started.
	until   map[string]time.Time // When the lag ends, by the key ID of a machine that is locked out.
}

// newKeyLag takes the Roster from this server's disk. The machines that are locked out there get no lag, because the
// server removed their keys before it restarted, and other machines may have their addresses by now.
func newKeyLag(now time.Time, saved *Roster) *keyLag {
	l := &keyLag{started: now, until: make(map[string]time.Time)}
	for _, m := range saved.revoked {
		if m.isLockedOut() {
			l.until[m.Key] = now
		}
	}
	return l
}

// apply notes the machines that are newly locked out, and returns a copy of r that takes the lag into account.
func (l *keyLag) apply(now time.Time, r *Roster) *Roster {
	for _, m := range r.revoked {
		if _, isKnown := l.until[m.Key]; m.isLockedOut() && !isKnown {
			l.until[m.Key] = now.Add(keyReloadGrace)
		}
	}
	lagging := *r
	lagging.lag = l
	return &lagging
}

// covers reports whether this server may have accepted the gossip key of m at the given time. l may be nil.
func (l *keyLag) covers(m *Machine, t time.Time) bool {
	return l != nil && t.After(l.started) && t.Before(l.until[m.Key])
}
