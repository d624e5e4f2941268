package presence

import (
	"context"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const (
	exchangeTimeout = time.Second
	maxPageBytes    = 512 << 10 // Limits the sightings in one message. The next message follows at once.
	// Limits the total size of the service names in a message's CutOff. The clients beyond this limit are listed as
	// subscribed to all services.
	maxNameBytes = 256 << 10
)

const exchangeCall peerquery.Call[message, message] = "clients"

// message is both the request and the response of an exchange (push-pull anti-entropy).
type message struct {
	From   uuid.UUID     `json:"from"`
	Now    time.Time     `json:"now"`
	Census ledger.Census `json:"census"`
	// The sender's flags that affect what clients receive. They never change, so a server that has its list gets none.
	Flags  map[string]string `json:"flags,omitempty"`
	CutOff []ledger.Vanished `json:"cut_off,omitempty"` // The clients that have vanished at any server.
	lastReleaseFields

	List *ledger.SightingChanges `json:"list,omitempty"` // A 0.10.0 server sends none.
	Have uint64                  `json:"have,omitempty"` // The revision of the recipient's list that the sender has.
	Dead []observed.DeadEnvoy    `json:"dead,omitempty"` // The confirmed deaths at any server.
}

// Handlers returns the handlers of other servers' calls.
func (t *Tracker) Handlers() []peerquery.Handler {
	return []peerquery.Handler{
		exchangeCall.Handle(t.answerExchange), findCall.Handle(t.answerFind), deathsCall.Handle(t.answerDeaths),
	}
}

// compose returns a message to s. The caller must hold mu.
func (t *Tracker) compose(s *server, withSightings bool) message {
	m := message{From: t.opts.Self, Now: time.Now(), Census: t.own.census, Have: s.revision}
	pageBytes := 0
	if withSightings {
		pageBytes = maxPageBytes
	}
	if s.lastRelease == nil {
		m.List, m.Dead = new(t.opts.Ledger.SightingsSince(s.has, pageBytes)), t.listDead()
	}
	if s.has == 0 {
		m.Flags = t.opts.Flags
	}
	nameBytes := 0
	for _, a := range t.cutOff {
		v := a.Vanished
		for _, name := range v.Services {
			nameBytes += len(name)
		}
		if nameBytes > maxNameBytes {
			v.Services, v.All = nil, true
		}
		m.CutOff = append(m.CutOff, v)
	}
	return m
}

func (t *Tracker) answerExchange(_ context.Context, request message) message {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.refreshOwn(now)
	if t.servers[request.From] == nil {
		t.refreshServers(now)
	}
	s := t.servers[request.From]
	if s == nil { // Gossip has not listed it yet. It will repeat its list, because the response says that none has arrived.
		s = new(server)
	}
	request.CutOff = request.CutOff[:min(len(request.CutOff), ledger.MaxVanished)]
	t.learn(s, request, now)
	t.adopt(request, now)
	response := t.compose(s, true)
	response.lastReleaseFields = t.answerLastRelease(request)
	return response
}

// learn applies what another server says about itself. The caller must hold mu.
func (t *Tracker) learn(s *server, m message, now time.Time) {
	// Requests and responses can overtake each other, but only briefly. A larger step back means that the other server's
	// clock was set, and its messages still apply.
	if wasOvertaken := m.Now.Before(s.sentAt) && s.sentAt.Sub(m.Now) < idleInterval; wasOvertaken {
		return
	}
	// The message may have been delayed. Using the earlier time includes the clients that moved in the meantime.
	s.sentAt, s.lastContact = m.Now, now.UTC()
	if m.Now.Before(now) {
		s.lastContact = m.Now
	}
	s.census, s.has, s.stranded, s.moved = m.Census, m.Have, nil, nil
	if m.Flags != nil {
		s.flags = m.Flags
	}
	switch {
	case m.List == nil && s.lastRelease == nil:
		s.lastRelease = newLastRelease()
	case m.List != nil && s == t.servers[m.From]:
		t.apply(s, *m.List, s.lastContact)
	}
}

// adopt adds the open absences that another server knows of. The caller must hold mu.
func (t *Tracker) adopt(m message, now time.Time) {
	for _, v := range m.CutOff[:min(len(m.CutOff), ledger.MaxVanished)] {
		t.addCutOff(v, now)
	}
	t.adoptDeaths(m.Dead, now)
}

// exchange sends this server's news to the others and applies their responses. It reports whether all of them answered.
func (t *Tracker) exchange(ctx context.Context, alive []*fleet.Member) (allAnswered bool) {
	t.mu.Lock()
	lost, since := t.lostServersToCount()
	requests := make(map[uuid.UUID]message, len(alive))
	for _, m := range alive {
		if s := t.servers[m.ID]; s != nil {
			request := t.compose(s, s.takesSightings())
			request.Since = since
			requests[m.ID], s.told = request, t.own.revision
		}
	}
	t.mu.Unlock()
	results := peerquery.Map(alive, func(m *fleet.Member) peerquery.Result[message] {
		return exchangeCall.One(ctx, t.opts.Ask, m, exchangeTimeout, requests[m.ID])
	})

	t.mu.Lock()
	now := time.Now()
	t.refreshOwn(now)
	var responses []message
	for _, r := range results {
		hasAnswered := r.Err == nil && r.Value.From == r.Server.ID
		t.opts.Roster.RecordQuery(r.Server.ID, hasAnswered)
		s := t.servers[r.Server.ID]
		if s == nil {
			continue
		}
		s.answered = hasAnswered
		if hasAnswered {
			t.learn(s, r.Value, now)
			s.lastRelease.recordReturns(requests[r.Server.ID].CutOff, r.Value.Returned)
			responses = append(responses, r.Value)
		}
	}
	for _, response := range responses { // The lists come first, because any of them may account for a record.
		t.adopt(response, now)
	}
	t.countMoves(lost, since, responses)
	t.mu.Unlock()
	return t.askLastReleaseAboutDeaths(ctx, alive) && len(responses) == len(alive)
}
