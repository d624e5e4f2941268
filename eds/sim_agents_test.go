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

var agentCount = flag.Int("machines", 8, "number of machines with 100 endpoints each, at least 8; make bench BENCH=gossip uses 1000")

const (
	agentEndpoints = 100
	agentServices  = 1000 // The maximum number of services.
)

// watchedMachine is a machine with its applications, as an EDS server sees it through its agent.
type watchedMachine struct {
	net.Conn    // Nil, because the server calls only Heard.
	ip          netip.Addr
	services    int
	table       agentproto.Writer
	unreachable atomic.Pointer[time.Time] // When the agent stopped responding. Nil while it responds.
}

// Heard implements agentserver.Conn.
func (a *watchedMachine) Heard() (uuid.UUID, time.Time) {
	if since := a.unreachable.Load(); since != nil {
		return uuid.Nil, *since
	}
	return uuid.Nil, time.Now()
}

// app returns the machine's application with index i.
func (a *watchedMachine) app(i int) fleet.Member {
	ip := a.ip.As4()
	return fleet.Member{
		Role: fleet.RoleUpstream, Started: time.Now(), Version: fleet.FormatVersion,
		Service:  fmt.Sprint("service-", ((int(ip[2])<<8+int(ip[3]))*agentEndpoints+i)%a.services),
		Endpoint: fleet.Endpoint{Addr: netip.AddrPortFrom(a.ip, uint16(9000+i)), Weight: 1, Health: fleet.Healthy},
		Probe:    fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true, Interval: agentproto.ProbeInterval(agentEndpoints)},
	}
}

func (a *watchedMachine) report(t *testing.T, i int, state agentproto.State) {
	t.Helper()
	m := a.app(i)
	meta, err := fleet.Encode(m)
	if err := errors.Join(err, a.table.Write(agentproto.Entry{Addr: m.Endpoint.Addr, State: state, Instance: "first", Meta: meta})); err != nil {
		t.Fatal(err)
	}
}

// start reports all of the machine's applications as running.
func (a *watchedMachine) start(t *testing.T) {
	t.Helper()
	for i := range agentEndpoints {
		a.report(t, i, agentproto.Running)
	}
}

// disconnectMachine makes a machine's agent and applications stop responding.
func (w *world) disconnectMachine(a *watchedMachine) {
	a.unreachable.Store(new(time.Now()))
	w.endpoints.set(func() { w.endpoints.unreachable[a.ip] = true })
}

// served counts the machine's endpoints that s serves.
func (a *watchedMachine) served(s *node) (n int) {
	snap := s.Snapshot()
	for i := range agentEndpoints {
		m := a.app(i)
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

// connectAgents connects the agents of n machines to s. They have not reported any endpoints yet.
func (w *world) connectAgents(s *node, n int) (all []*watchedMachine) {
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
		a := &watchedMachine{ip: w.startApp().Addr(), services: min(agentServices, 10*n), table: agentproto.Writer{Out: to}}
		r := httptest.NewRequestWithContext(agentserver.WithConn(ctx, a), http.MethodPost, agentproto.Path+"?"+agentproto.ParamSession+"=1", lines)
		r.RemoteAddr = netip.AddrPortFrom(a.ip, 1).String()
		running.Go(func() { agentServer.ServeHTTP(agentResponseWriter{httptest.NewRecorder()}, r) })
		all = append(all, a)
	}
	return all
}

// Each of two servers is connected to half of the machines. The network and the CPUs add no delay.
// An endpoint must also be served again quickly when its agent reports that the process is running.
func TestEveryServerQuicklyRemovesEndpointsWhenTheirProcessOrMachineDies(t *testing.T) {
	prereq.LongSimulation(t)
	one, other := openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, one)
		second := w.eds(gossip.Options{Seeds: []string{first.pool.Self().Gossip.String()}}, other)
		all := append(w.connectAgents(first, *agentCount/2), w.connectAgents(second, *agentCount/2)...)
		serve := func(a *watchedMachine, n int) func() bool {
			return func() bool {
				first.resetHistory()
				second.resetHistory()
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
		measure := func(limit time.Duration, what string, n int, do func()) {
			t.Helper()
			time.Sleep(2 * time.Second)
			began := time.Now()
			do()
			w.within(limit, what, serve(a, n))
			t.Logf("%d machines: %s after %s", len(all), what, time.Since(began))
		}
		measure(time.Second, "an application that has exited is removed", agentEndpoints-1, func() { a.report(t, 0, agentproto.Exited) })
		measure(time.Second, "a running application is served", agentEndpoints, func() { a.report(t, 0, agentproto.Running) })
		measure(1500*time.Millisecond, "the endpoints of a crashed machine are removed", 0, func() {
			w.disconnectMachine(a)
		})
	})
}

// The network recovers before any health check of the machine's endpoints has failed.
func TestEndpointsRecoverFromABriefOutageWithoutWaitingForTheirAgent(t *testing.T) {
	prereq.LongSimulation(t)
	db := openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		s := w.eds(gossip.Options{}, db)
		all := w.connectAgents(s, 8)
		for _, a := range all {
			a.start(t)
		}
		time.Sleep(2 * agentproto.ProbeInterval(agentEndpoints)) // Every endpoint is checked in this time.
		a := all[0]
		w.disconnectMachine(a)
		w.within(1500*time.Millisecond, "the machine's endpoints are removed", func() bool { return a.served(s) == 0 })
		w.endpoints.set(func() { delete(w.endpoints.unreachable, a.ip) })
		w.within(5*time.Second, "the endpoints are served again", func() bool { return a.served(s) == agentEndpoints })
	})
}

// The servers must not wait for the next regular health check, which can be minutes away while the agent is connected.
func TestEndpointsAreServedWithinFiveSecondsAfterTheirMachineReconnects(t *testing.T) {
	prereq.LongSimulation(t)
	one, other := openTestDB(t), openTestDB(t)
	simulate(t, func(t *testing.T, w *world) {
		first := w.eds(gossip.Options{}, one)
		second := w.eds(gossip.Options{Seeds: []string{first.pool.Self().Gossip.String()}}, other)
		all := w.connectAgents(first, 8)
		for _, a := range all {
			a.start(t)
		}
		time.Sleep(10 * time.Second)
		a := all[0]
		w.disconnectMachine(a)
		time.Sleep(30 * time.Second) // The health checks fail, but the registrations are still stored.
		if n := a.served(first) + a.served(second); n > 0 {
			t.Fatalf("%d endpoints of the unreachable machine are served, want 0", n)
		}
		a.unreachable.Store(nil)
		w.endpoints.set(func() { delete(w.endpoints.unreachable, a.ip) })
		w.within(5*time.Second, "the endpoints are served again", func() bool { return a.served(first)+a.served(second) == 2*agentEndpoints })
	})
}
