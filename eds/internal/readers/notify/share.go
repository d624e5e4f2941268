package notify

import (
	"context"
	"encoding/json"
	"maps"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	shareEvery   = 5 * time.Second
	answerWithin = 2 * time.Second
	askedAtOnce  = 16
)

// message is what two servers tell each other: the one that asks, and the one that answers.
type message struct {
	Peer  string    `json:"peer,omitempty"` // notes, in a question
	From  uuid.UUID `json:"from"`
	Sees  []string  `json:"sees"` // fingerprints
	Notes []Note    `json:"notes"`
}

// share tells the other servers what this one sees and what was sent, and hears the same, until ctx ends.
func (n *Notifier) share(ctx context.Context) {
	tick := time.NewTicker(shareEvery)
	defer tick.Stop()
	for {
		var asking errgroup.Group
		asking.SetLimit(askedAtOnce)
		for _, m := range n.servers() {
			asking.Go(func() error { n.exchange(ctx, m); return nil })
		}
		_ = asking.Wait() // none fails
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-n.told:
		}
	}
}

// servers returns the other servers, and forgets what those that have ended saw.
func (n *Notifier) servers() (list []*fleet.Member) {
	alive := make(map[uuid.UUID]bool)
	for _, m := range n.Members() {
		if m.Role == fleet.RoleEDS && m.Liveness == fleet.Alive && m.Quarantine == "" && m.ID != n.Self {
			list = append(list, m)
			alive[m.ID] = true
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.book.others, func(id uuid.UUID, _ other) bool { return !alive[id] })
	return list
}

func (n *Notifier) exchange(ctx context.Context, m *fleet.Member) {
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	question := n.tell()
	question.Peer = "notes"
	if b, err := n.Ask(ctx, m, encode(question)); err == nil { // else the next one tells it all
		n.hear(b)
	}
}

// Answer answers another server, and reports whether the question was for it.
func (n *Notifier) Answer(b []byte) ([]byte, bool) {
	var q struct {
		Peer string `json:"peer"`
	}
	if json.Unmarshal(b, &q) != nil || q.Peer != "notes" {
		return nil, false
	}
	n.hear(b)
	return encode(n.tell()), true
}

func (n *Notifier) tell() message {
	n.mu.Lock()
	defer n.mu.Unlock()
	m := message{From: n.Self}
	for id := range n.book.seen {
		m.Sees = append(m.Sees, id)
	}
	for _, note := range n.book.notes {
		m.Notes = append(m.Notes, note)
	}
	return m
}

// hear takes what another server says. One that does not notify answers something else.
func (n *Notifier) hear(b []byte) {
	var m message
	if json.Unmarshal(b, &m) != nil || m.From == uuid.Nil || m.From == n.Self {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.book.hear(time.Now(), m.From, m.Sees, m.Notes)
}
