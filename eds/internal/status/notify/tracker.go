package notify

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/rollcall-fleet/rollcall/internal/util/cmpx"
)

const (
	// Limits the tracked conditions. Those with one alert name may use at most half of the room that the others leave
	// free, so they cannot fill the table. Additional conditions wait until others end.
	maxConditions = 1000
	// Limits a notification from a peer, in bytes, so that all notifications fit in one sync message.
	maxNotificationSize = 1500
	maxPeers            = 100 // Limits the tracked EDS servers.
	// The delay per server that is ahead in the sending order. It is longer than a send can take, because
	// otherwise two servers would send the same notifications.
	peerDelay         = sendTimeout + 5*time.Second
	peerTTL           = time.Minute      // How long a peer's observations remain valid.
	resolvedRetention = 15 * time.Minute // How long a resolved alert is remembered.
	maxClockSkew      = 24 * time.Hour   // How far a peer's timestamp may be ahead of this server's clock.
)

// Notification announces that the alert for a Condition has started firing or has resolved. Only the latest one is kept
// for each Condition.
type Notification struct {
	Condition
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"` // Zero while the alert is firing.
	// When it was sent, in Unix milliseconds. Notifications about the same Condition are merged by last-writer-wins.
	SentAt int64 `json:"at"`
}

func (n Notification) isFiring() bool { return n.SentAt > 0 && n.Ended.IsZero() }

// tracker decides which notifications are due. It compares the conditions (problems) that the EDS servers observe with
// the notifications that were already sent. An alert fires once this server has observed its condition for pendingFor,
// and resolves once no server has observed it for equally long.
//
// Servers take turns in the order of their IDs, to avoid duplicates. For example, if servers A and B both observe a
// condition and pendingFor is 60 seconds, A sends after 60 seconds. B would send after 75, but by then it has normally
// learned that A did.
//
// The tracker has no clock, goroutines or I/O.
type tracker struct {
	self uuid.UUID
	// How long a condition must be present to fire, or absent to resolve.
	pendingFor func(alert string) time.Duration

	observed      map[string]observation  // Keyed by fingerprint.
	notifications map[string]Notification // Keyed by fingerprint.
	dirty         bool                    // Whether notifications differs from what is on disk.
	unseenSince   map[string]time.Time    // For each firing alert, since when no server has observed its condition.
	peers         map[uuid.UUID]peerView
}

// observation is a condition that this server currently observes.
type observation struct {
	Condition
	since time.Time // When the condition was first observed without interruption.
}

// peerView is the latest report from another EDS server.
type peerView struct {
	receivedAt time.Time
	observed   map[string]bool
}

func newTracker(self uuid.UUID, pendingFor func(alert string) time.Duration) *tracker {
	return &tracker{
		self:          self,
		pendingFor:    pendingFor,
		observed:      make(map[string]observation),
		notifications: make(map[string]Notification),
		unseenSince:   make(map[string]time.Time),
		peers:         make(map[uuid.UUID]peerView),
	}
}

// observe replaces the conditions that this server observes. Alerts only move towards being resolved if canResolve is
// set, which requires that this server has a complete view of the fleet.
func (t *tracker) observe(now time.Time, canResolve bool, conditions []Condition) {
	current := make(map[string]Condition, len(conditions))
	for _, cond := range conditions {
		if _, twice := current[cond.fingerprint()]; !twice {
			current[cond.fingerprint()] = cond
		}
	}
	maps.DeleteFunc(t.observed, func(id string, _ observation) bool { _, ok := current[id]; return !ok })
	countByAlert := make(map[string]int)
	for _, cond := range t.observed {
		countByAlert[cond.Alert]++
	}
	for id, cond := range current {
		if known, ok := t.observed[id]; ok {
			t.observed[id] = observation{cond, known.since}
		} else if countByAlert[cond.Alert] < maxConditions-len(t.observed) {
			// One faulty Envoy can cause many conditions with the same alert name.
			t.observed[id] = observation{cond, now}
			countByAlert[cond.Alert]++
		}
	}
	t.expire(now)
	for id, n := range t.notifications {
		if !n.isFiring() || !canResolve || t.isObserved(id) {
			delete(t.unseenSince, id)
		} else if t.unseenSince[id].IsZero() {
			t.unseenSince[id] = now
		}
	}
}

func (t *tracker) expire(now time.Time) {
	maps.DeleteFunc(t.peers, func(_ uuid.UUID, o peerView) bool { return now.Sub(o.receivedAt) > peerTTL })
	countBefore := len(t.notifications)
	maps.DeleteFunc(t.notifications, func(_ string, n Notification) bool {
		return !n.isFiring() && now.Sub(n.Ended) > resolvedRetention
	})
	t.dirty = t.dirty || len(t.notifications) < countBefore
}

func (t *tracker) isObserved(id string) bool {
	if _, ok := t.observed[id]; ok {
		return true
	}
	for _, o := range t.peers {
		if o.observed[id] {
			return true
		}
	}
	return false
}

// dueNotifications returns the notifications to send now, most severe first. If several servers could send one, the
// server with the lowest ID does so immediately. Each further server waits another peerDelay, and only sends if it has
// not learned by then that the notification was sent.
func (t *tracker) dueNotifications(now time.Time) (due []Notification) {
	for id, obs := range t.observed {
		observesIt := func(o peerView) bool { return o.observed[id] }
		if !t.notifications[id].isFiring() && t.isTurn(now, obs.since, obs.Alert, observesIt) {
			due = append(due, Notification{Condition: obs.Condition, Began: obs.since})
		}
	}
	for id, since := range t.unseenSince {
		n, anyPeer := t.notifications[id], func(peerView) bool { return true }
		if n.isFiring() && t.isTurn(now, since, n.Alert, anyPeer) {
			n.Ended = cmpx.Later(since, n.Began.Add(time.Second)) // Began may come from another server's clock.
			due = append(due, n)
		}
	}
	slices.SortFunc(due, compareNotifications)
	return due
}

// isTurn reports whether a condition has lasted long enough, and the servers ahead of this one have had time to report
// it.
func (t *tracker) isTurn(now, since time.Time, alert string, couldSend func(peerView) bool) bool {
	wait := t.pendingFor(alert)
	for id, o := range t.peers {
		if slices.Compare(id[:], t.self[:]) < 0 && couldSend(o) {
			wait += peerDelay
		}
	}
	return now.Sub(since) >= wait
}

// markSent records that notifications were sent.
func (t *tracker) markSent(now time.Time, notifications []Notification) {
	for _, n := range notifications {
		id := n.fingerprint()
		n.SentAt = max(now.UnixMilli(), t.notifications[id].SentAt+1)
		t.notifications[id], t.dirty = n, true
		delete(t.unseenSince, id)
	}
}

// allNotifications returns the latest notification about every condition. The given notifications, which are about to
// be sent, take the place of earlier ones. Firing alerts get the text that this server currently observes.
func (t *tracker) allNotifications(due []Notification) (notifications []Notification) {
	latest := maps.Clone(t.notifications)
	for _, n := range due {
		latest[n.fingerprint()] = n
	}
	for id, n := range latest {
		if obs, ok := t.observed[id]; ok && n.Ended.IsZero() {
			n.Condition = obs.Condition
		}
		notifications = append(notifications, n)
	}
	slices.SortFunc(notifications, compareNotifications)
	return notifications
}

// mergePeer records the conditions that another server observes, and merges the notifications that it knows were sent.
func (t *tracker) mergePeer(now time.Time, from uuid.UUID, observed []string, notifications []Notification) {
	view := peerView{receivedAt: now, observed: make(map[string]bool)}
	for _, id := range observed[:min(len(observed), maxConditions)] {
		if len(id) == len(Condition{}.fingerprint()) {
			view.observed[id] = true
		}
	}
	if _, known := t.peers[from]; known || len(t.peers) < maxPeers {
		t.peers[from] = view
	}
	for _, n := range notifications {
		id := n.fingerprint()
		known, ok := t.notifications[id]
		expired := !n.Ended.IsZero() && now.Sub(n.Ended) > resolvedRetention
		// The later notification wins, unless its time is implausible, it has expired, or it exceeds a size limit.
		isLater := n.SentAt > known.SentAt && n.SentAt < now.Add(maxClockSkew).UnixMilli()
		if !isLater || expired {
			continue
		}
		hasRoom := ok || len(t.notifications) < 2*maxConditions
		if n.size() <= maxNotificationSize && hasRoom {
			t.notifications[id] = n
			t.dirty = true
		}
	}
}

// compareNotifications sorts firing before resolved, and then critical before other severities.
func compareNotifications(a, b Notification) int {
	rank := func(n Notification) (r int) {
		if !n.Ended.IsZero() {
			r += 2
		}
		if n.Severity != "critical" {
			r++
		}
		return r
	}
	return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Alert, b.Alert),
		cmp.Compare(a.Service, b.Service), cmp.Compare(a.Subject, b.Subject))
}
