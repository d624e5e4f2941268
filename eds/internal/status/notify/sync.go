package notify

import (
	"context"
	"maps"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	syncInterval       = 5 * time.Second
	syncTimeout        = 2 * time.Second
	maxConcurrentSyncs = 16
)

const syncCall peerquery.Call[syncMessage, syncMessage] = "notes"

// syncMessage is both the request and the response of an exchange between two EDS servers. A server without --notify
// concludes from the request that another server sends notifications.
type syncMessage struct {
	From          uuid.UUID      `json:"from"`
	Observed      []string       `json:"sees"` // The fingerprints of the conditions that the sender observes.
	Notifications []Notification `json:"notes"`
}

// syncLoop exchanges state with every other EDS server (push-pull anti-entropy) until ctx is done. Each side says which
// conditions (problems) it observes and which notifications have been sent, so that only one server sends each
// notification.
func (n *Notifier) syncLoop(ctx context.Context) {
	tick := time.NewTicker(syncInterval)
	defer tick.Stop()
	for {
		var group errgroup.Group
		group.SetLimit(maxConcurrentSyncs)
		for _, m := range n.refreshPeers() {
			group.Go(func() error { n.exchange(ctx, m); return nil })
		}
		_ = group.Wait() // The goroutines never return an error.
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-n.syncNow:
		}
	}
}

// refreshPeers returns the other live EDS servers, and forgets the observations of those that are gone.
func (n *Notifier) refreshPeers() (list []*fleet.Member) {
	alive := make(map[uuid.UUID]bool)
	list = n.Servers().Running()
	for _, m := range list {
		alive[m.ID] = true
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.tracker.peers, func(id uuid.UUID, _ peerView) bool { return !alive[id] })
	return list
}

func (n *Notifier) exchange(ctx context.Context, m *fleet.Member) {
	// After a failure, the next exchange sends everything again.
	n.mergeMessage(syncCall.One(ctx, n.QueryPeer, m, syncTimeout, n.localView()).Value)
}

// Handler returns the handler of other EDS servers' exchanges.
func (n *Notifier) Handler() peerquery.Handler {
	return syncCall.Handle(func(_ context.Context, request syncMessage) syncMessage {
		if n.config() == nil {
			return syncMessage{} // The other servers must not wait for this one to take its turn.
		}
		n.mergeMessage(request)
		return n.localView()
	})
}

// PeerDetector tells a server without a Notifier whether another server has one. It relies on the requests that every
// Notifier sends to all servers. The zero value is ready for concurrent use.
type PeerDetector struct {
	lastRequest atomic.Pointer[time.Time]
}

// Handler returns the handler that takes the place of a Notifier's.
func (d *PeerDetector) Handler() peerquery.Handler {
	return syncCall.Handle(func(context.Context, syncMessage) syncMessage {
		d.lastRequest.Store(new(time.Now()))
		return syncMessage{}
	})
}

// OthersNotify reports whether another running server sends notifications.
func (d *PeerDetector) OthersNotify() bool {
	last := d.lastRequest.Load()
	return last != nil && time.Since(*last) < 3*syncInterval
}

func (n *Notifier) localView() syncMessage {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := syncMessage{From: n.Self}
	for id := range n.tracker.observed {
		m.Observed = append(m.Observed, id)
	}
	for _, notification := range n.tracker.notifications {
		m.Notifications = append(m.Notifications, notification)
	}
	return m
}

// mergeMessage merges a peer's syncMessage. One without a sender comes from a server that has notifications disabled.
func (n *Notifier) mergeMessage(m syncMessage) {
	if m.From == uuid.Nil || m.From == n.Self {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tracker.mergePeer(time.Now(), m.From, m.Observed, m.Notifications)
}
