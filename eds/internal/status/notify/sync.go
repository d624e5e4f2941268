package notify

import (
	"context"
	"encoding/json"
	"maps"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	syncInterval       = 5 * time.Second
	syncTimeout        = 2 * time.Second
	maxConcurrentSyncs = 16
)

// syncMessage is both the request and the response of an exchange between two EDS servers. A server without --notify
// concludes from the request that another server sends notifications.
type syncMessage struct {
	Peer          string         `json:"peer,omitempty"` // Set to "notes" in a request.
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
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	request := n.localView()
	request.Peer = "notes"
	// After a failure, the next exchange sends everything again.
	if b, err := n.QueryPeer(ctx, m, encode(request)); err == nil {
		n.mergeMessage(b)
	}
}

// Answer handles a request from another EDS server. It returns false if the request is not meant for this package.
func (n *Notifier) Answer(b []byte) ([]byte, bool) {
	if n.config() == nil {
		return nil, false // The other servers must not wait for this one to take its turn.
	}
	if !isSyncRequest(b) {
		return nil, false
	}
	n.mergeMessage(b)
	return encode(n.localView()), true
}

func isSyncRequest(b []byte) bool {
	var q struct {
		Peer string `json:"peer"`
	}
	return json.Unmarshal(b, &q) == nil && q.Peer == "notes"
}

// PeerDetector tells a server without a Notifier whether another server has one. It relies on the requests that every
// Notifier sends to all servers. The zero value is ready for concurrent use.
type PeerDetector struct {
	lastRequest atomic.Pointer[time.Time]
}

// Observe inspects a request from another EDS server.
func (d *PeerDetector) Observe(request []byte) {
	if isSyncRequest(request) {
		d.lastRequest.Store(new(time.Now()))
	}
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

// mergeMessage merges a peer's syncMessage. It ignores other responses, which come from servers that have notifications
// disabled.
func (n *Notifier) mergeMessage(b []byte) {
	var m syncMessage
	if json.Unmarshal(b, &m) != nil || m.From == uuid.Nil || m.From == n.Self {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.tracker.mergePeer(time.Now(), m.From, m.Observed, m.Notifications)
}
