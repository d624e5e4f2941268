package timeseries

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/peerquery"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// pool is EDS servers that answer each other.
type pool struct {
	mu      sync.Mutex // guards all of it, and what tests change of its servers
	members []*fleet.Member
	servers map[uuid.UUID]*server
}

// server is one of them. Its clients report so many requests each second.
type server struct {
	*Store
	pool   *pool
	each   loadstats.Requests
	taken  time.Time
	silent bool // it answers no other server
	stop   func()
	kept   map[string]client.Outage
}

// set has the clients report another number of requests from now on.
func (s *server) set(each loadstats.Requests) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.each, s.taken = each, time.Now()
}

// hush has a server answer no other one, or answer again.
func (s *server) hush(silent bool) {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.silent = silent
}

// start adds a server that follows a Snapshot, and whose clients report requests to the service web.
func (p *pool) start(t *testing.T, each loadstats.Requests, snap *registry.Snapshot) *server {
	self := &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS}
	s := &server{pool: p, each: each, taken: time.Now()}
	s.Store = New(Options{
		TakeRequests: func() map[string]loadstats.Requests {
			p.mu.Lock()
			defer p.mu.Unlock()
			seconds := uint64(time.Since(s.taken).Seconds())
			s.taken = s.taken.Add(time.Duration(seconds) * time.Second)
			return map[string]loadstats.Requests{"web": {Done: seconds * s.each.Done, Failed: seconds * s.each.Failed}}
		},
		Servers: func() []*fleet.Member {
			p.mu.Lock()
			defer p.mu.Unlock()
			return slices.DeleteFunc(slices.Clone(p.members), func(m *fleet.Member) bool { return m == self })
		},
		QueryPeer: func(_ context.Context, m *fleet.Member, question []byte) ([]byte, error) {
			p.mu.Lock()
			other := p.servers[m.ID]
			silent := s.silent || (other != nil && other.silent)
			p.mu.Unlock()
			switch {
			case other == nil: // It answers another question.
				return []byte(`{"acked":false,"reason":"it cannot read the question"}`), nil
			case silent:
				return nil, errors.New("no answer")
			}
			b := peerquery.Route(other.Handler())(t.Context(), question)
			if string(b) == peerquery.NoAnswer {
				t.Errorf("%s is not answered", question)
			}
			return b, nil
		},
	})
	s.MaxFailed, s.SaveOutages = 0.1, func(all map[string]client.Outage) { s.kept = all }
	p.mu.Lock()
	p.members = append(p.members, self)
	p.servers[self.ID] = s
	p.mu.Unlock()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); s.Run(ctx) }()
	s.stop = func() {
		cancel()
		<-done
		p.mu.Lock()
		defer p.mu.Unlock()
		p.members = slices.DeleteFunc(p.members, func(m *fleet.Member) bool { return m == self })
	}
	s.Update(snap)
	return s
}

// tail is the latest points of web as "done/failed", the last one last.
func (s *server) tail(points int) string {
	_, list := s.Read(points, []string{"web"})
	var said []string
	for i := range list[0].Done {
		said = append(said, fmt.Sprintf("%d/%d", list[0].Done[i], list[0].Failed[i]))
	}
	return strings.Join(said, " ")
}

// advance lets d pass and waits until the servers are idle.
func advance(d time.Duration) { time.Sleep(d); synctest.Wait() }

func TestAllServersHaveTheRequestsOfTheWholePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, snap := &pool{servers: make(map[uuid.UUID]*server)}, registrytest.Settled(registrytest.Service("web", "10.0.0.1:80"))
		p.members = append(p.members, &fleet.Member{ID: uuid.New(), Role: fleet.RoleEDS}) // It has no figures.
		a, b := p.start(t, loadstats.Requests{Done: 3, Failed: 1}, snap), p.start(t, loadstats.Requests{Done: 5}, snap)
		defer func() { a.stop(); b.stop() }()
		advance(30*time.Second + time.Millisecond)
		for name, s := range map[string]*server{"one": a, "the other": b} {
			if got := s.tail(4); got != "0/0 80/10 80/10 80/10" {
				t.Errorf("%s has %s", name, got)
			}
		}

		b.hush(true) // for three points: what its clients report meanwhile is shared among these later
		advance(20 * time.Second)
		if got := a.tail(3); got != "80/10 30/10 30/10" {
			t.Errorf("without the other: %s", got)
		}
		b.hush(false)
		advance(10 * time.Second)
		if got := a.tail(4); got != "80/10 80/10 80/10 80/10" {
			t.Errorf("once the other answers again: %s", got)
		}
	})
}

func TestServerThatStartsAgainHasTheHourOfTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		service := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80")
		p, snap := &pool{servers: make(map[uuid.UUID]*server)}, registrytest.Settled(service)
		a, b := p.start(t, loadstats.Requests{Done: 3, Failed: 1}, snap), p.start(t, loadstats.Requests{Done: 5}, snap)
		defer func() { b.stop() }()
		broken := registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80")
		broken.Endpoints[1].State, broken.Endpoints[1].Served = registry.StateDead, false
		advance(10 * time.Minute)
		b.Update(registrytest.Settled(broken))
		advance(time.Second)
		b.Update(snap)
		advance(10 * time.Minute)
		a.stop()
		a = p.start(t, loadstats.Requests{Done: 3, Failed: 1}, snap)
		defer func() { a.stop() }()
		advance(20 * time.Second)
		// The other one may have been about to end its point when it was asked, and lost the last second of the one that stopped.
		points := strings.Fields(a.tail(122))
		if i := slices.IndexFunc(points[1:120], func(p string) bool { return p != "80/10" }); i >= 0 {
			t.Errorf("it has %s", points)
		}
		_, own := a.Read(1, []string{"web", "unknown"})
		if got, want := strings.TrimLeft(own[0].Bar, "-"), strings.Repeat("u", 20)+"p"+strings.Repeat("u", 21); got != want {
			t.Errorf("its bar is %s, want %s", got, want)
		}
		if own[1].Done != nil || own[1].Bar != strings.Repeat("-", 60) {
			t.Errorf("an unknown service has %+v", own[1])
		}
	})
}

func TestHourIsTakenFromAServerThatHasStartedAMomentBefore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, snap := &pool{servers: make(map[uuid.UUID]*server)}, registrytest.Settled(registrytest.Service("web", "10.0.0.1:80"))
		a := p.start(t, loadstats.Requests{Done: 5}, snap)
		advance(21 * time.Second)
		a.set(loadstats.Requests{})
		b := p.start(t, loadstats.Requests{}, snap)
		defer func() { a.stop(); b.stop() }()
		advance(20 * time.Second)
		if got := strings.Join(strings.Fields(b.tail(6)), ""); strings.Count(got, "50/0") != 2 {
			t.Errorf("it has %s, and the other %s", b.tail(6), a.tail(6))
		}
	})
}

// The bound is that of the figures, which other servers' answers must not exceed either.
func TestHourOfManyServicesTakesLittleMemory(t *testing.T) {
	const services, most = 5_000, 20_000_000
	var snap registry.Snapshot
	requests, counts := make(map[string]loadstats.Requests), make(map[string]loadstats.Requests)
	for i := range services {
		name := fmt.Sprintf("service-%04d", i)
		snap.Services = append(snap.Services, new(registrytest.Service(name, "10.0.0.1:80")))
		requests[name], counts[name] = loadstats.Requests{Done: 70_000, Failed: 7}, loadstats.Requests{Done: 1 << 40, Failed: 1 << 30}
	}
	snap.Knowledge = registry.Conditions{Settled: true}.Knowledge()
	encoded, peers := encode(peerResponse{Points: 1, Counts: counts}), []*fleet.Member{{ID: uuid.New()}, {ID: uuid.New()}}
	before := heapInUse()
	f := New(Options{
		TakeRequests: func() map[string]loadstats.Requests { return requests }, Servers: func() []*fleet.Member { return peers },
		QueryPeer: func(context.Context, *fleet.Member, []byte) ([]byte, error) { return encoded, nil },
	})
	f.Observe(&snap, time.Now())
	f.AddPoint(t.Context())
	f.closePoint(nil, nil, nil, f.lastPointAt.Add(Points*Interval)) // as after a pause of an hour
	used := heapInUse() - before
	t.Logf("%d services take %.1f MB", services, float64(used)/1e6)
	if used > most {
		t.Errorf("want %d bytes at most", most)
	}
	for after, n := "", 0; ; {
		b := f.Handler().Answer(t.Context(), encode(peerRequest{WantHistory: true, After: after}))
		if len(b) > 4<<20-1024 {
			t.Errorf("an answer has %d bytes, more than can be sent", len(b))
		}
		var a peerResponse
		if err := json.Unmarshal(b, &a); err != nil || len(a.History) == 0 {
			t.Fatalf("after %d services: %v", n, err)
		}
		n, after = n+len(a.History), a.History[len(a.History)-1].Name
		if !a.More {
			if n != services {
				t.Errorf("the answers have %d services", n)
			}
			break
		}
	}
	runtime.KeepAlive(f)
}

func heapInUse() int64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}
