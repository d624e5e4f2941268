package notify

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
)

var start = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// pool are servers in virtual time. What one sends is heard by the others at once.
type pool struct {
	now   time.Time
	books []*tracker
	sees  []string // of each server: services without endpoints, such as "web pay"
	away  int      // bits of servers that neither send nor hear
	unfit int      // bits of servers that know nothing yet
	said  []string
}

func newPool(servers int) *pool {
	p := &pool{now: start, sees: make([]string, servers)}
	for i := range servers {
		p.books = append(p.books, newTracker(uuid.UUID{byte(i + 1)}, func(string) time.Duration { return time.Minute }))
	}
	return p
}

func emptyServiceState(service string) Condition {
	return Condition{Alert: "RollcallServiceHasNoEndpoint", Severity: "critical", Service: service, Text: service + " is empty"}
}

func statesNamed(services []string) (states []Condition) {
	for _, service := range services {
		states = append(states, emptyServiceState(service))
	}
	return states
}

// run lets time pass.
func (p *pool) run(d time.Duration) {
	for end := p.now.Add(d); p.now.Before(end); p.now = p.now.Add(time.Second) {
		for i, b := range p.books {
			if p.away&(1<<i) != 0 {
				continue
			}
			b.observe(p.now, p.unfit&(1<<i) == 0, statesNamed(strings.Fields(p.sees[i])))
			due := b.dueNotifications(p.now)
			for _, n := range due {
				what := "firing"
				if !n.Ended.IsZero() {
					what = "resolved"
				}
				p.said = append(p.said, fmt.Sprintf("%d %s %s", i, what, n.Service))
			}
			b.markSent(p.now, due)
			if len(due) > 0 || p.now.Unix()%5 == int64(i) {
				p.share(i)
			}
		}
	}
}

func (p *pool) share(from int) {
	b := p.books[from]
	for i, o := range p.books {
		if i != from && p.away&(1<<i) == 0 {
			o.mergePeer(p.now, b.self, slices.Collect(maps.Keys(b.observed)), slices.Collect(maps.Values(b.notifications)))
		}
	}
}

// expect compares what was sent since the last call.
func (p *pool) expect(t *testing.T, when string, want ...string) {
	t.Helper()
	if !slices.Equal(p.said, want) {
		t.Errorf("%s: %q is sent, want %q", when, p.said, want)
	}
	p.said = nil
}

func TestOneServerSendsForAll(t *testing.T) {
	p := newPool(3)
	p.run(time.Minute)
	p.sees = []string{"web", "web", "web"}
	p.run(59 * time.Second)
	p.expect(t, "before a state has lasted")
	p.run(time.Hour)
	p.expect(t, "while it lasts", "0 firing web")
	p.sees = []string{"", "web", ""}
	p.run(time.Hour)
	p.expect(t, "while one server sees it")
	p.sees = []string{"", "", ""}
	p.run(time.Hour)
	p.expect(t, "after its end", "0 resolved web")
	p.sees = []string{"", "", "web pay"}
	p.run(time.Hour)
	p.expect(t, "when one server alone sees states", "2 firing pay", "2 firing web")
}

func TestAStateThatComesAndGoesIsNoMessageEachTime(t *testing.T) {
	p := newPool(2)
	flap := func() {
		for range 20 {
			p.sees = []string{"web", "web"}
			p.run(50 * time.Second)
			p.sees = []string{"", ""}
			p.run(50 * time.Second)
		}
	}
	flap()
	p.expect(t, "before it has lasted")
	p.sees = []string{"web", "web"}
	p.run(2 * time.Minute)
	p.expect(t, "after it has", "0 firing web")
	p.sees = []string{"", ""}
	p.run(30 * time.Second)
	flap()
	p.expect(t, "while it comes back")
	p.run(2 * time.Minute)
	p.expect(t, "after it has ended", "0 resolved web")
}

func TestAnotherServerSendsForOneThatIsAway(t *testing.T) {
	p := newPool(3)
	p.sees = []string{"web", "web", "web"}
	p.run(50 * time.Second)
	p.away = 1
	p.run(time.Hour)
	p.expect(t, "without the first", "1 firing web")
	p.away = 3
	p.sees[2] = ""
	p.run(time.Hour)
	p.expect(t, "without the one that sent it", "2 resolved web")
}

func TestAServerThatHasJustStartedEndsNothing(t *testing.T) {
	p := newPool(1)
	p.sees = []string{"web"}
	p.run(2 * time.Minute)
	p.expect(t, "at first", "0 firing web")
	p.sees, p.unfit = []string{""}, 1
	p.run(time.Hour)
	p.expect(t, "while it does not know the fleet")
	p.unfit = 0
	p.run(2 * time.Minute)
	p.expect(t, "once it does", "0 resolved web")
}

// A message too many is better than one that is missing.
func TestServersThatDoNotHearEachOtherBothSend(t *testing.T) {
	p := newPool(2)
	p.sees = []string{"web", "web"}
	p.away = 1
	p.run(2 * time.Minute)
	p.away = 2
	p.run(2 * time.Minute)
	p.expect(t, "apart", "1 firing web", "0 firing web")
	p.away = 0
	p.run(time.Hour)
	p.expect(t, "together again")
	p.sees = []string{"", ""}
	p.run(time.Hour)
	p.expect(t, "after its end", "0 resolved web")
}

func TestWhatIsRememberedIsBounded(t *testing.T) {
	p := newPool(2)
	for _, b := range p.books {
		b.pendingFor = func(string) time.Duration { return time.Second }
	}
	var many []string
	for i := range 3 * maxConditions {
		many = append(many, fmt.Sprint("s", i))
	}
	p.sees[0] = strings.Join(many, " ")
	p.run(10 * time.Second)
	for i, b := range p.books {
		if n := len(b.observed); n > maxConditions || len(b.notifications) != maxConditions/2 {
			t.Errorf("server %d sees %d states and has %d notes, want %d", i, n, len(b.notifications), maxConditions/2)
		}
	}
	other, b := Condition{Alert: "RollcallServerIsolated"}, newPool(1).books[0]
	for _, states := range [][]Condition{statesNamed(many), append(statesNamed(many), other)} {
		b.observe(p.now, true, states)
	}
	if !b.isObserved(other.fingerprint()) {
		t.Error("many states of one kind hide another one")
	}
	var forged []Notification
	for i := range 10 * maxConditions {
		forged = append(forged, Notification{Condition: emptyServiceState(fmt.Sprint("f", i)), SentAt: 1})
	}
	p.books[1].mergePeer(p.now, uuid.UUID{9}, nil, forged)
	if n := len(p.books[1].notifications); n > 2*maxConditions {
		t.Errorf("%d notes", n)
	}
	long := Notification{Condition: emptyServiceState(strings.Repeat("x", maxNotificationSize)), SentAt: 1}
	for i := range 2 * maxPeers {
		p.books[0].mergePeer(p.now, uuid.UUID{9, byte(i)}, []string{strings.Repeat("x", maxNotificationSize)}, []Notification{long})
	}
	if b := p.books[0]; len(b.peers) > maxPeers || len(b.peers[uuid.UUID{9}].observed) > 0 || len(b.notifications) > maxConditions {
		t.Errorf("%d servers are heard, one of them sees %v; %d notes", len(b.peers), b.peers[uuid.UUID{9}].observed, len(b.notifications))
	}
	clear(p.books[0].peers)
	p.sees[0] = ""
	p.run(10 * time.Second)
	p.now = p.now.Add(resolvedRetention)
	p.run(time.Second)
	if b := p.books[0]; len(b.observed)+len(b.unseenSince) > 0 || len(b.notifications) > 0 {
		t.Errorf("%d notes are left long after all states have ended", len(b.notifications))
	}
}

// A clock that is ahead must not keep later messages from being known.
func TestNotesOfAServerWhoseClockIsAhead(t *testing.T) {
	b := newPool(1).books[0]
	web := Notification{Condition: emptyServiceState("web"), Began: start}
	ahead, faraway := web, Notification{Condition: emptyServiceState("pay"), SentAt: start.Add(48 * time.Hour).UnixMilli()}
	ahead.SentAt = start.Add(time.Hour).UnixMilli()
	b.mergePeer(start, uuid.UUID{2}, nil, []Notification{ahead, faraway})
	if len(b.notifications) != 1 {
		t.Errorf("%v is known, want web alone", b.notifications)
	}
	web.Ended = start.Add(time.Minute)
	b.markSent(start.Add(time.Minute), []Notification{web})
	b.mergePeer(start.Add(time.Minute), uuid.UUID{2}, nil, []Notification{ahead})
	if b.notifications[web.fingerprint()].isFiring() {
		t.Error("the earlier message replaces the later one")
	}
}
