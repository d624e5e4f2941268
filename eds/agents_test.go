//go:build !race || long

package eds

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/agentserver"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/gossip"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
	"github.com/rollcall-fleet/rollcall/internal/testutil/prereq"
)

var agentCount = flag.Int("machines", 8, "with an agent and 100 endpoints each, 8 or more; make bench BENCH=gossip has 1000")

const (
	agentEndpoints = 100
	agentServices  = 1000 // at most
)

// watchedMachine is a machine with its programs, as an EDS server sees it through its agent.
type watchedMachine struct {
	net.Conn // nil: nothing is read of it but Heard
	ip       netip.Addr
	services int
	table    agentproto.Writer
	silent   atomic.Pointer[time.Time] // since when; nil: it is heard
}

// Heard implements agentserver.Conn.
func (a *watchedMachine) Heard() (uuid.UUID, time.Time) {
	if since := a.silent.Load(); since != nil {
		return uuid.Nil, *since
	}
	return uuid.Nil, time.Now()
}

// program returns the i-th one of the machine.
func (a *watchedMachine) program(i int) fleet.Member {
	ip := a.ip.As4()
	return fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion,
		Service:  fmt.Sprint("service-", ((int(ip[2])<<8+int(ip[3]))*agentEndpoints+i)%a.services),
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(a.ip, uint16(9000+i)), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true, Interval: agentproto.ProbeInterval(agentEndpoints)},
	}
}

func (a *watchedMachine) say(t *testing.T, i int, state agentproto.State) {
	t.Helper()
	m := a.program(i)
	meta, err := fleet.Encode(m)
	if err := errors.Join(err, a.table.Write(agentproto.Entry{Addr: m.Endpoint.Addr, State: state, Instance: "first", Meta: meta})); err != nil {
		t.Fatal(err)
	}
}

// start says that all its programs run.
func (a *watchedMachine) start(t *testing.T) {
	t.Helper()
	for i := range agentEndpoints {
		a.say(t, i, agentproto.Running)
	}
}

// cut has a machine and its programs fall silent.
func (w *world) cut(a *watchedMachine) {
	a.silent.Store(new(time.Now()))
	w.endpoints.set(func() { w.endpoints.silent[a.ip] = true })
}

// served counts the programs of a that a server serves.
func (a *watchedMachine) served(s *node) (n int) {
	snap := s.Snapshot()
	for i := range agentEndpoints {
		m := a.program(i)
		svc, _ := snap.Find(m.Service)
		if at := svc.EndpointsAt(m.Endpoint.Addr); len(at) > 0 && at[0].Served {
			n++
		}
	}
	return n
}

// agentResponseWriter collects the responses to an agent.
type agentResponseWriter struct{ *httptest.ResponseRecorder }

func (agentResponseWriter) SetWriteDeadline(time.Time) error { return nil }

// agents has s hear n machines, which have said nothing yet.
func (w *world) agents(s *node, n int) (all []*watchedMachine) {
	reaches := func(ctx context.Context, at netip.AddrPort) error {
		conn, err := w.endpoints.dial(ctx, "tcp", at.String())
		if err != nil {
			return err
		}
		return conn.Close()
	}
	agentServer := agentserver.New(agentserver.Options{
		Store: s.programs, MaxEndpoints: agentEndpoints, Logger: slog.New(slog.DiscardHandler), CheckNow: func(probe.Key) {},
		KnowledgeSince: func(time.Time) registry.Knowledge { return s.Snapshot().Knowledge },
		RegistrationService: &registration.Service{
			Store: s.programs,
			Probe: func(ctx context.Context, m fleet.Member) error { return reaches(ctx, m.Endpoint.Addr) },
		},
		MachineReachable: func(ctx context.Context, _ uuid.UUID, ports []netip.AddrPort) bool {
			return reaches(ctx, ports[0]) == nil
		},
		CheckOwnNetwork: func(context.Context, netip.Addr) agentserver.NetworkState { return agentserver.NetworkWorks },
	})
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	w.t.Cleanup(func() { agentServer.Close(); cancel(); running.Wait() })
	running.Go(func() { agentServer.Run(ctx) })
	s.subscribe(agentServer.Update)
	for range n {
		lines, to := io.Pipe()
		a := &watchedMachine{ip: w.program().Addr(), services: min(agentServices, 10*n), table: agentproto.Writer{Out: to}}
		r := httptest.NewRequestWithContext(agentserver.WithConn(ctx, a), http.MethodPost, agentproto.Path+"?"+agentproto.ParamSession+"=1", lines)
		r.RemoteAddr = netip.AddrPortFrom(a.ip, 1).String()
		running.Go(func() { agentServer.ServeHTTP(agentResponseWriter{httptest.NewRecorder()}, r) })
		all = append(all, a)
	}
	return all
}

// Each of two servers is connected to half of the machines. The network and the processors take no time.
func TestAllServersKnowSoonWhatBecomesOfAMachine(t *testing.T) {
	prereq.LongSimulation(t)
	one, other := openTestDB(t), openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, one)
		second := w.eds(gossip.Options{Seeds: []string{first.pool.Self().Gossip.String()}}, other)
		all := append(w.agents(first, *agentCount/2), w.agents(second, *agentCount/2)...)
		serve := func(a *watchedMachine, n int) func() bool {
			return func() bool {
				first.forget()
				second.forget()
				return a.served(first) == n && a.served(second) == n
			}
		}
		for i, a := range all {
			a.start(t)
			if i%50 == 49 {
				w.within(time.Minute, "a machine is served", serve(a, agentEndpoints))
			}
		}
		for _, a := range all {
			w.within(time.Minute, "each machine is served", serve(a, agentEndpoints))
		}
		a := all[0]
		takes := func(limit time.Duration, what string, n int, do func()) {
			t.Helper()
			time.Sleep(2 * time.Second)
			began := time.Now()
			do()
			w.within(limit, what, serve(a, n))
			t.Logf("%d machines: %s after %s", len(all), what, time.Since(began))
		}
		takes(time.Second, "a program that has ended is out", agentEndpoints-1, func() { a.say(t, 0, agentproto.Exited) })
		takes(time.Second, "a program that runs is served", agentEndpoints, func() { a.say(t, 0, agentproto.Running) })
		takes(1500*time.Millisecond, "the programs of a machine that has crashed are out", 0, func() {
			w.cut(a)
		})
	})
}

// The network is back before a check of its programs has failed.
func TestProgramsOfAMachineThatVanishedForAMomentAreServedAgainWithoutItsAgent(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		all := w.agents(s, 8)
		for _, a := range all {
			a.start(t)
		}
		time.Sleep(2 * agentproto.ProbeInterval(agentEndpoints)) // each was checked
		a := all[0]
		w.cut(a)
		w.within(1500*time.Millisecond, "they are out", func() bool { return a.served(s) == 0 })
		w.endpoints.set(func() { delete(w.endpoints.silent, a.ip) })
		w.within(5*time.Second, "they are served again", func() bool { return a.served(s) == agentEndpoints })
	})
}

// Servers look at each in turns, and while its agent is heard a turn takes minutes.
func TestProgramsOfAMachineThatIsBackAreServedSoonByEachServer(t *testing.T) {
	prereq.LongSimulation(t)
	one, other := openTestDB(t), openTestDB(t)
	play(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, one)
		second := w.eds(gossip.Options{Seeds: []string{first.pool.Self().Gossip.String()}}, other)
		all := w.agents(first, 8)
		for _, a := range all {
			a.start(t)
		}
		time.Sleep(10 * time.Second)
		a := all[0]
		w.cut(a)
		time.Sleep(30 * time.Second) // checks have failed, and nothing is forgotten yet
		if n := a.served(first) + a.served(second); n > 0 {
			t.Fatalf("%d are served of a machine that is gone", n)
		}
		a.silent.Store(nil)
		w.endpoints.set(func() { delete(w.endpoints.silent, a.ip) })
		w.within(5*time.Second, "they are served again", func() bool { return a.served(first)+a.served(second) == 2*agentEndpoints })
	})
}
