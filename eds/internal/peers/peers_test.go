package peers

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/web/problem"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/auth"
)

// pair are two EDS servers: here asks there.
type pair struct {
	here, there *Peers
	member      *fleet.Member // there
	snaps       [2]atomic.Pointer[registry.Snapshot]
	silent      atomic.Bool
	slow        atomic.Int64 // how long an answer is on its way, in ns
	asked       atomic.Int32
	heard       func(loadstats.Query, time.Time) loadstats.ServerEvidence // of there, as api is
	report      func(time.Time) status.Report
	api         http.HandlerFunc
	standings   func(service string) ledger.ServiceAcks
	loads       func(service string) loadstats.Loads
	stalled     func(service string, now time.Time) []netip.AddrPort
	route       func(fleet.Route) ledger.AckStatus
}

// answer is there's.
func (p *pair) answer(ctx context.Context, question []byte) ([]byte, bool) {
	newAcksReader := func() func(string) ledger.ServiceAcks { return p.standings }
	answer := peerquery.Route(p.there.Handlers(Sources{Observations: p.heard, Report: p.report, API: p.api, NewAcksReader: newAcksReader, Loads: p.loads, Stalled: p.stalled, RouteAcks: p.route, WriteError: problem.Respond})...)(ctx, question)
	return answer, string(answer) != peerquery.NoAnswer
}

func rosterOf(self uuid.UUID, members func() []*fleet.Member) func() roster.List {
	return roster.New(roster.Options{Self: self, Members: members}).Servers
}

func newPair() *pair {
	p := &pair{member: &fleet.Member{ID: uuid.UUID{2}, Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: netip.MustParseAddrPort("10.0.0.2:7946")}}
	upstream := &fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleUpstream, Liveness: fleet.Alive}
	members := func() []*fleet.Member {
		return []*fleet.Member{{ID: uuid.UUID{1}, Role: fleet.RoleEDS, Liveness: fleet.Alive}, p.member, upstream}
	}
	p.snaps[0].Store(serving(80))
	p.snaps[1].Store(serving(80))
	p.there = New(Options{Roster: rosterOf(uuid.UUID{2}, members), Snapshot: p.snaps[1].Load})
	p.here = New(Options{Roster: rosterOf(uuid.UUID{1}, members), Snapshot: p.snaps[0].Load, Ask: func(ctx context.Context, m *fleet.Member, q []byte) ([]byte, error) {
		p.asked.Add(1)
		if m != p.member || p.silent.Load() {
			return nil, errors.New("no answer")
		}
		b, ok := p.answer(ctx, q)
		time.Sleep(time.Duration(p.slow.Load()))
		if !ok {
			return nil, fmt.Errorf("%s is not understood", q)
		}
		return b, nil
	}})
	return p
}

// serving is a fleet with an endpoint at each of these ports.
func serving(ports ...uint16) *registry.Snapshot {
	s := registry.Service{Name: "web"}
	for _, port := range ports {
		s.Endpoints = append(s.Endpoints, &registry.Endpoint{Served: true, Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 9}), port), Weight: 1})
	}
	return &registry.Snapshot{Knowledge: registry.Conditions{Settled: true}.Knowledge(), Services: []*registry.Service{new(s)}}
}

// run plays while here follows there.
func (p *pair) run(t *testing.T, play func()) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { p.here.Run(ctx) })
		play()
		cancel()
		running.Wait()
	})
}

func TestServersThatDisagreeForGoodAreFound(t *testing.T) {
	p := newPair()
	p.run(t, func() {
		agrees := func(want bool, when string) {
			t.Helper()
			if s := p.here.Servers(); len(s) != 1 || !s[0].Reached || s[0].Agrees != want || s[0].Address != "10.0.0.2:7946" || s[0].Offset.Abs() > time.Second {
				t.Errorf("%s: %+v, want one that agrees: %v", when, s, want)
			}
		}
		time.Sleep(time.Second)
		agrees(true, "with the same endpoints")
		for port := range uint16(60) { // each is ahead of the other in turns
			p.snaps[port%2].Store(serving(port + 100))
			time.Sleep(300 * time.Millisecond)
		}
		agrees(true, "while the fleet changes")
		time.Sleep(8 * time.Second)
		agrees(false, "with other endpoints")
		p.snaps[0].Store(p.snaps[1].Load())
		time.Sleep(time.Second)
		agrees(true, "with the same endpoints again")
		asked := p.asked.Load()
		time.Sleep(time.Minute)
		if n := p.asked.Load() - asked; n > 13 {
			t.Errorf("a server that agrees was asked %d times in a minute", n)
		}
	})
}

// A server that has just started is busy: its first answer may take longer than the question did.
func TestSlowAnswerMakesNoClockWrong(t *testing.T) {
	p := newPair()
	p.slow.Store(int64(requestTimeout - time.Millisecond))
	p.run(t, func() {
		time.Sleep(requestTimeout)
		if s := p.here.Servers(); len(s) != 1 || !s[0].Reached || s[0].Offset != 0 {
			t.Errorf("%+v", s)
		}
	})
}

func TestSilentServerIsNamedAndOneThatLeftIsForgotten(t *testing.T) {
	p := newPair()
	p.silent.Store(true)
	p.run(t, func() {
		time.Sleep(5 * time.Second)
		if s := p.here.Servers(); len(s) != 1 || s[0].Reached {
			t.Errorf("%+v, want one that is not reached", s)
		}
		p.silent.Store(false)
		time.Sleep(time.Second)
		if s := p.here.Servers(); len(s) != 1 || !s[0].Reached {
			t.Errorf("%+v, want one that is reached again", s)
		}
	})
	p.member.Liveness = fleet.Dead
	p.here.duePeers(time.Now())
	if s := p.here.Servers(); len(s) != 1 || s[0].Reached {
		t.Errorf("%+v, want one that is not reached after it died", s)
	}
	p.member.Liveness = fleet.Left
	p.here.duePeers(time.Now())
	if s := p.here.Servers(); len(s) != 0 {
		t.Errorf("%+v is known after it has left", s)
	}
}

func TestServerThatDiedIsForgottenOnceAnotherIsAtItsAddress(t *testing.T) {
	at := netip.MustParseAddrPort("10.0.0.2:7946")
	dead, next := &fleet.Member{ID: uuid.UUID{2}, Role: fleet.RoleEDS, Liveness: fleet.Dead, Gossip: at}, &fleet.Member{ID: uuid.UUID{3}, Role: fleet.RoleEDS, Liveness: fleet.Alive, Gossip: at}
	members := []*fleet.Member{dead}
	p := New(Options{Roster: rosterOf(uuid.UUID{1}, func() []*fleet.Member { return members })})
	if due := p.duePeers(time.Now()); len(due) != 0 || len(p.Servers()) != 1 {
		t.Errorf("%v are asked, %+v known; want the dead one known and not asked", due, p.Servers())
	}
	members = append(members, next)
	if due := p.duePeers(time.Now()); due[next] == nil || len(due) != 1 || len(p.Servers()) != 0 {
		t.Errorf("%v are asked, %+v known; want the next one alone", due, p.Servers())
	}
}

// What a server does once the clocks agree, it must not do before it has asked, nor by an answer of a time when
// one of the clocks was wrong.
func TestClocksAreCompared(t *testing.T) {
	p := newPair()
	var ahead atomic.Int64 // a time.Duration
	ask := p.here.Ask
	p.here.Ask = func(ctx context.Context, m *fleet.Member, q []byte) ([]byte, error) {
		b, err := ask(ctx, m, q)
		var s peerState
		if err != nil || json.Unmarshal(b, &s) != nil {
			return b, err
		}
		s.Now += time.Duration(ahead.Load()).Milliseconds()
		return encode(s), nil
	}
	if p.here.ClocksAgree(24 * time.Hour) {
		t.Error("the clocks agree before another server was asked")
	}
	p.run(t, func() {
		same := func(want bool, when string) {
			t.Helper()
			time.Sleep(pollInterval + retryInterval)
			if got := p.here.ClocksAgree(24 * time.Hour); got != want {
				t.Errorf("%s the clocks agree: %v", when, got)
			}
		}
		same(true, "with the right time")
		ahead.Store(int64(25 * time.Hour))
		same(false, "with a clock that is a day ahead")
		ahead.Store(int64(-10 * 365 * 24 * time.Hour))
		time.Sleep(retryInterval)
		same(false, "with a clock that is ten years behind")
		ahead.Store(0)
		time.Sleep(2 * retryInterval)
		if !p.here.ClocksAgree(time.Minute) {
			t.Error("a clock that was put right is noticed late")
		}
		p.silent.Store(true)
		same(false, "while no other server answers")
	})
}

// Gossip takes seconds to notice that the one before has ended, and nobody answers for that.
func TestServerThatCrashedIsForgottenOnceAnotherHasItsAddress(t *testing.T) {
	began := time.Now()
	at := func(id byte, started time.Duration, liveness fleet.Liveness) *fleet.Member {
		return &fleet.Member{ID: uuid.UUID{id}, Role: fleet.RoleEDS, Started: began.Add(started), Liveness: liveness, Gossip: netip.MustParseAddrPort("10.0.0.2:7946")}
	}
	for _, members := range [][]*fleet.Member{
		{at(2, 0, fleet.Alive), at(3, time.Second, fleet.Alive)}, {at(3, time.Second, fleet.Alive), at(4, 0, fleet.Dead)}, {at(3, time.Second, fleet.Dead), at(4, 0, fleet.Dead)},
	} {
		p := New(Options{Roster: rosterOf(uuid.UUID{1}, func() []*fleet.Member { return members })})
		if list := p.Roster().Expected(); len(list) != 1 || list[0].ID != (uuid.UUID{3}) || len(members) != 2 {
			t.Errorf("of %v: %v", members, list)
		}
	}
}

// A server that starts answers what it can; one of another version may mean something else.
func TestAnswerToAnotherQuestionIsNone(t *testing.T) {
	for _, answer := range []string{"", "{}", "null", `{"acked":false,"reason":"it has not settled"}`, `{"digest":"x"}`, `{"digest":"x","now_ms":-1}`} {
		if err := decodeState([]byte(answer)); err == nil {
			t.Errorf("%s is taken for the state of a server", answer)
		}
	}
}

func TestAPIOfAnotherServerIsShown(t *testing.T) {
	p := newPair()
	p.api = func(w http.ResponseWriter, r *http.Request) {
		id, known := auth.IdentityOf(r.Context())
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusTeapot)
		fmt.Fprintf(w, `{"asked":%q,"actor":%q,"role":%q,"known":%t}`, r.Method+" "+r.URL.EscapedPath()+" "+r.URL.RawQuery, r.Header.Get(fleet.ActorHeader), id.Role, known)
	}
	for by, want := range map[auth.Identity]string{
		{Name: "ann", Role: auth.Viewer}: `"actor":"ann","role":"viewer","known":true}`,
		{Name: "bob"}:                    `"actor":"bob","role":"","known":false}`,
	} {
		v, err := p.here.Proxy(t.Context(), p.member.ID, "GET", "/clients?service=a%20b", by)
		if want = `{"asked":"GET /clients service=a%20b",` + want; err != nil || v.Status != http.StatusTeapot || v.Type != "application/json" || string(v.Body) != want {
			t.Errorf("%v, %d %s %s, want %s", err, v.Status, v.Type, v.Body, want)
		}
	}
}

func TestHeadersThatSayMoreOfAnAnswerAreShown(t *testing.T) {
	p := newPair()
	want := map[string]string{"ETag": `"auto"`, "Link": `<edsservice?after=web>; rel="next"`, "Retry-After": "1", fleet.UnsettledHeader: "true"}
	p.api = func(w http.ResponseWriter, _ *http.Request) {
		for name, value := range want {
			w.Header().Set(name, value)
		}
		w.Header().Set("Set-Cookie", "a=b")
	}
	if v, err := p.here.Proxy(t.Context(), p.member.ID, "GET", "/edsservice?limit=1", auth.Identity{}); err != nil || !maps.Equal(v.Headers, want) {
		t.Errorf("%v, %v", v.Headers, err)
	}
}

// What a server refuses to ask it also refuses to answer: the other one may be forged.
func TestOnlyWhatDiffersFromServerToServerIsShown(t *testing.T) {
	p := newPair()
	p.api = func(http.ResponseWriter, *http.Request) { t.Error("the API was asked") }
	for _, tt := range [][2]string{
		{"GET", "/servers/" + p.member.ID.String() + "/clients"}, {"GET", "/keys"}, {"GET", "/audit"}, {"GET", "/statuses"}, {"GET", "/events"}, {"GET", ""}, {"GET", "status"},
		{"DELETE", "/edsservice/web"}, {"PUT", "/edsservice/web"}, {"PATCH", "/edsservice/web/hosts/10.0.0.1:80"}, {"DELETE", "/overrides"}, {"POST", "/status"},
	} {
		if _, err := p.here.Proxy(t.Context(), p.member.ID, tt[0], tt[1], auth.Identity{}); !errors.Is(err, ErrNotProxied) {
			t.Errorf("%s: %v", tt, err)
		}
		if v := p.there.serveProxied(t.Context(), Sources{API: p.api, WriteError: problem.Respond}, apiRequest{Method: tt[0], Path: tt[1]}); v.Status != http.StatusForbidden && v.Status != http.StatusBadRequest {
			t.Errorf("%s is answered %d", tt, v.Status)
		}
	}
	for _, id := range []uuid.UUID{{1}, {3}, {4}} { // itself, an upstream, none
		if _, err := p.here.Proxy(t.Context(), id, "GET", "/clients", auth.Identity{}); !errors.Is(err, ErrUnknownServer) {
			t.Errorf("%s: %v", id, err)
		}
	}
}

func TestOtherServerSendsNoPage(t *testing.T) {
	p := newPair()
	p.api = func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, `"<a href='https://example.org'>log in again</a>"`)
	}
	if v, err := p.here.Proxy(t.Context(), p.member.ID, "GET", "/clients", auth.Identity{}); err == nil {
		t.Errorf("it is shown: %+v", v)
	}
}

func TestAnswersOfOtherServersAreBounded(t *testing.T) {
	p := newPair()
	p.api = func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `"`+strings.Repeat("a", 2*maxResponseSize)+`"`)
	}
	if v, err := p.here.Proxy(t.Context(), p.member.ID, "GET", "/clients", auth.Identity{}); err != nil || v.Status != http.StatusInsufficientStorage {
		t.Errorf("%v, status %d", err, v.Status)
	}
	synctest.Test(t, func(t *testing.T) {
		p := newPair()
		p.api = func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
		var asking sync.WaitGroup
		var busy atomic.Int32
		for range 3 * maxConcurrentProxied {
			asking.Go(func() {
				if _, err := p.here.Proxy(t.Context(), p.member.ID, "GET", "/clients", auth.Identity{}); errors.Is(err, ErrBusy) {
					busy.Add(1)
				}
			})
		}
		began := time.Now()
		asking.Wait()
		if busy.Load() != 2*maxConcurrentProxied || time.Since(began) > requestTimeout {
			t.Errorf("%d of %d are refused, after %v", busy.Load(), 3*maxConcurrentProxied, time.Since(began))
		}
	})
}

func TestOtherQuestionsAreLeftToOthers(t *testing.T) {
	for _, q := range []string{"", "{", `{"service":"web"}`, `{"peer":"x"}`} {
		if b, ok := newPair().answer(t.Context(), []byte(q)); ok {
			t.Errorf("%s is answered %s", q, b)
		}
	}
}

func TestAnotherServerIsSettledWhileItSaysSo(t *testing.T) {
	p := newPair()
	p.run(t, func() {
		says := func(want bool, when string) {
			t.Helper()
			if time.Sleep(2 * pollInterval); p.here.AnySettled() != want {
				t.Errorf("%s: settled is %t", when, !want)
			}
		}
		says(true, "once asked")
		p.snaps[1].Store(&registry.Snapshot{})
		says(false, "after it started again")
		p.snaps[1].Store(serving(80))
		says(true, "later")
		p.silent.Store(true)
		says(false, "without an answer")
	})
}

func decodeState(b []byte) error {
	var s peerState
	return errors.Join(json.Unmarshal(b, &s), s.validate())
}
