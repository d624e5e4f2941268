package presence_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/peers/presence"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
)

// settleTime is longer than any exchange and confirmation takes.
const settleTime = 7 * time.Second

// testFleet is a set of EDS servers with real ledgers and trackers, in virtual time.
type testFleet struct {
	t    *testing.T
	a, b *testServer

	mu        sync.Mutex
	servers   []*testServer
	dismissed dismissal.Set
	departed  netip.Addr
	nextPort  int
	bytes     int // The size of all requests and responses so far.
}

type testServer struct {
	*presence.Tracker
	fleet  *testFleet
	ledger *ledger.Ledger
	roster *roster.Roster
	stop   func()

	// The remaining fields are guarded by testFleet.mu.
	member    fleet.Member
	forgotten bool
	isDeaf    bool // It is alive, but answers no call.
	answer    func(context.Context, []byte) []byte
	saved     disk
}

// disk is what a server has saved.
type disk struct {
	cutOff map[string]*ledger.Vanished
	dead   map[string]observed.DeadEnvoy
}

func inFleet(t *testing.T, test func(t *testing.T, f *testFleet, a, b *testServer)) {
	synctest.Test(t, func(t *testing.T) {
		f := &testFleet{t: t}
		f.a, f.b = f.start(1, disk{}), f.start(2, disk{})
		time.Sleep(settleTime)
		test(t, f, f.a, f.b)
	})
}

// start starts a server at the address 10.0.0.host.
func (f *testFleet) start(host byte, restored disk) *testServer {
	return f.startWith(host, restored, nil)
}

// startWith is like start. If answer is not nil, the server does nothing but answer calls with it.
func (f *testFleet) startWith(host byte, restored disk, answer func(context.Context, []byte) []byte) *testServer {
	id := f.nextID()
	s := &testServer{fleet: f, ledger: ledger.New(100_000, 1000), member: fleet.Member{
		ID: id, Role: fleet.RoleEDS, Liveness: fleet.Alive, Started: time.Now(), Since: time.Now(),
		Gossip: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, host}), 7946),
	}}
	s.ledger.SetMachines(s.member.Gossip.Addr(), nil)
	s.roster = roster.New(roster.Options{
		Self: s.member.ID, Members: f.members,
		IsDismissed: func(address netip.AddrPort, lastContact time.Time) bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.dismissed.Covers(string(finding.KindServerUnreachable), "", address.String(), lastContact)
		},
	})
	s.Tracker = presence.New(presence.Options{
		Self: s.member.ID, Roster: s.roster, Ask: f.ask, Ledger: s.ledger,
		Flags: map[string]string{"--near": fmt.Sprint(host)}, RestoredCutOff: restored.cutOff, RestoredDead: restored.dead,
		Logger: slog.New(slog.DiscardHandler),
		Dismissed: func() dismissal.Set {
			f.mu.Lock()
			defer f.mu.Unlock()
			return f.dismissed
		},
		HasDeparted: func(addr netip.Addr, _ time.Time) (hasDeparted bool) {
			s.change(func() { hasDeparted = addr == f.departed })
			return hasDeparted
		},
		SaveCutOff: func(all map[string]*ledger.Vanished) { s.change(func() { s.saved.cutOff = all }) },
		SaveDead:   func(all map[string]observed.DeadEnvoy) { s.change(func() { s.saved.dead = all }) },
	})
	s.answer = peerquery.Route(s.Handlers()...)
	if answer != nil {
		s.answer, s.stop = answer, func() {}
	}
	s.change(func() { f.servers = append(f.servers, s) })
	if answer != nil {
		return s
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(s.stop)
	return s
}

// nextID returns the ID of the server that is started next.
func (f *testFleet) nextID() uuid.UUID {
	f.mu.Lock()
	defer f.mu.Unlock()
	return uuid.UUID{byte(len(f.servers) + 1)}
}

func (s *testServer) change(edit func()) {
	s.fleet.mu.Lock()
	defer s.fleet.mu.Unlock()
	edit()
}

func (s *testServer) exit(liveness fleet.Liveness) {
	s.stop()
	s.change(func() { s.member.Liveness = liveness })
}

func (f *testFleet) members() (list []*fleet.Member) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, s := range f.servers {
		if !s.forgotten {
			list = append(list, new(s.member))
		}
	}
	return list
}

func (f *testFleet) ask(ctx context.Context, m *fleet.Member, request []byte) ([]byte, error) {
	f.mu.Lock()
	s := f.servers[m.ID[0]-1]
	answers, answer := s.member.Liveness == fleet.Alive && !s.isDeaf, s.answer
	f.mu.Unlock()
	if !answers {
		return nil, errors.New("connection refused")
	}
	response := answer(ctx, request)
	if max(len(request), len(response)) > gossip.MaxShare {
		return nil, errors.New("the message is too large")
	}
	s.change(func() { f.bytes += len(request) + len(response) })
	return response, nil
}

func (f *testFleet) dismiss(subject client.Subject) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dismissed = append(slices.Clone(f.dismissed), dismissal.Dismissal{Kind: subject.Kind, Name: subject.Name, Through: time.Now()})
}

// connect opens a stream that subscribes to the service "web". It is a gRPC application's if the node ID begins with "app".
func (s *testServer) connect(node, ip string) *ledger.Account { return s.connectProcess(node, ip, "") }

func (s *testServer) connectProcess(node, ip, process string) *ledger.Account {
	time.Sleep(time.Millisecond)
	var peer string
	s.change(func() {
		s.fleet.nextPort++
		peer = fmt.Sprintf("%s:%d", ip, s.fleet.nextPort)
	})
	c, _ := s.ledger.Open(ledger.TransportADS, peer, time.Now())
	c.Proxyless.Store(strings.HasPrefix(node, "app"))
	c.IsEnvoy.Store(!c.Proxyless.Load())
	s.ledger.SetHostName(c, "")
	s.ledger.SetProcessID(c, process)
	s.ledger.RecordRequest(c, node, false, time.Now())
	c.Acks.Subscribe([]string{"web"})
	s.ledger.RecordSubscriptions(c, time.Now())
	return c
}

// timeOut simulates a stream that stops responding and is closed by the keepalive. If the function meanwhile is not nil,
// it runs before the stream is closed.
func (s *testServer) timeOut(c *ledger.Account, meanwhile func()) {
	heard := time.Now()
	if meanwhile != nil {
		meanwhile()
	}
	time.Sleep(15 * time.Second)
	s.ledger.RecordTimeout(c, heard, time.Now())
	s.ledger.Close(c, true, time.Now())
}

func (s *testServer) poll(node, ip string) {
	c, _ := s.ledger.Poll(ledger.PollerOf(ledger.TransportREST, node, ip+":1", []string{"web"}), ip+":1", time.Now())
	s.ledger.RecordRequest(c, node, false, time.Now())
	s.ledger.RecordPolledVersion(c, "v1", func(string) {})
	c.Acks.Subscribe([]string{"web"})
}

// expectGaps waits for the servers to settle, and checks what a wait for the service "web" is told on each.
func expectGaps(t *testing.T, blocking string, isAnyMissing bool, servers ...*testServer) {
	t.Helper()
	time.Sleep(settleTime)
	for i, s := range servers {
		gaps := s.Gaps("web")
		if got := strings.Join(gaps.Phrases(false), "; "); got != blocking || gaps.Any != isAnyMissing {
			t.Errorf("server %d reports %q and Any = %v, want %q and %v", i, got, gaps.Any, blocking, isAnyMissing)
		}
	}
}

const edgeIP, otherIP = "10.0.1.1", "10.0.1.2"

// report passes on a report about the Envoy "edge" at edgeIP.
func (s *testServer) report(process string, exit *client.EnvoyExit) {
	s.RecordReport(netip.MustParseAddr(edgeIP), client.EnvoyReport{Node: "edge", Listener: "0.0.0.0:443", Process: process, Exit: exit})
}
