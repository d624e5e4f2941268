package agentserver

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registration/regstore"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// outageScenario describes what an EDS server finds out about a machine whose agent is not connected.
type outageScenario struct {
	// The agent was connected to another server, which has failed together with the machine. The lease is still running.
	serverFailsToo       bool
	onlyApplicationHangs bool
	agentSurvives        bool
	peerReached          bool
	peersAnswerAfter     time.Duration
	wantServed           bool
	wantUndecided        bool // The registration must not end at the other servers.
}

func TestEndpointReturnsAfterAnOutageOnlyIfItsMachineHasNotRebooted(t *testing.T) {
	for name, scenario := range map[string]outageScenario{
		"the agent is gone":                 {},
		"its server has failed with it":     {serverFailsToo: true},
		"the other server stays away":       {peersAnswerAfter: time.Hour, peerReached: true, wantUndecided: true},
		"the other server denies it late":   {peersAnswerAfter: 20 * time.Second},
		"this server was cut off for long":  {peerReached: true, peersAnswerAfter: 20 * time.Second, wantServed: true},
		"the agent process has survived":    {agentSurvives: true, wantServed: true},
		"another server never lost it":      {peerReached: true, wantServed: true},
		"this server was the one cut off":   {peerReached: true, peersAnswerAfter: 5 * time.Second, wantServed: true},
		"only the application had been out": {onlyApplicationHangs: true, wantServed: true},
	} {
		t.Run(name, func(t *testing.T) { withFixture(t, scenario.run) })
	}
}

func TestAnyProbedEndpointCanProveThatItsMachineHasNotRebooted(t *testing.T) {
	key := func(port uint16) probe.Key { return probe.Key{Addr: netip.AddrPortFrom(address.Addr(), port)} }
	unhealthy, probed, unprobed := key(1), key(2), key(3)
	for healthy, want := range map[probe.Key]bool{probed: true, unprobed: false} {
		w := NewOutageWatcher(OutageOptions{
			Evidence:       func(k probe.Key) probe.Evidence { return probe.Evidence{Probed: k == probed} },
			AgentAnswers:   func(context.Context, string, time.Time) bool { return false },
			PeerReached:    func(_ context.Context, k probe.Key, _ time.Duration) (bool, bool) { return k == healthy, true },
			KnowledgeSince: neverPaused,
		})
		witnesses := w.sampleEndpoints(unhealthy, map[probe.Key]bool{unhealthy: true, probed: true, unprobed: true})
		if got := w.hasNotRebooted(t.Context(), agentID{}, time.Time{}, witnesses, time.Now(), nil); got != want {
			t.Errorf("if another server never lost %s, the result is %t", healthy.Addr, got)
		}
	}
}

func TestAgentIsPingedAgainIfTheServerWasPausedDuringThePing(t *testing.T) {
	pings := 0
	w := NewOutageWatcher(OutageOptions{
		AgentAnswers: func(context.Context, string, time.Time) bool { pings++; return pings > 1 },
		PeerReached:  func(context.Context, probe.Key, time.Duration) (bool, bool) { return false, true },
		KnowledgeSince: func(since time.Time) registry.Knowledge {
			if pings == 1 {
				return neverPaused(since).Interrupted()
			}
			return neverPaused(since)
		},
	})
	if !w.hasNotRebooted(t.Context(), agentID{}, time.Time{}, []probe.Key{{Addr: address}}, time.Now(), nil) {
		t.Error("the machine counts as rebooted")
	}
}

func (s outageScenario) run(r *fixture) {
	a, disconnect := r.agent()
	r.hear(a, r.entry(agentproto.Running, "a"))
	r.hears(agentproto.Reply{Instance: "a", Served: true})
	disconnect()
	key := probe.KeyOf(r.registration())
	if s.serverFailsToo {
		version, _, _ := r.store.Lookup(address)
		version.State = regstore.Renewed
		version.Stamp = replica.Stamp{Wall: version.Stamp.Wall + 1, Server: uuid.UUID{2}}
		if accepted, err := r.store.Merge([]regstore.Registration{version}); err != nil || len(accepted) != 1 {
			r.Fatalf("the other server's version was not accepted: %v", err)
		}
	}

	var evidence atomic.Pointer[probe.Evidence]
	evidence.Store(&probe.Evidence{Verdict: probe.Silent, Since: time.Now(), Probed: true})
	isBack := func() bool { return evidence.Load().Verdict == probe.Good }
	w := NewOutageWatcher(OutageOptions{
		Store:          r.store,
		Evidence:       func(probe.Key) probe.Evidence { return *evidence.Load() },
		MachineAnswers: func(context.Context, []netip.AddrPort) bool { return s.onlyApplicationHangs || isBack() },
		AgentAnswers:   func(context.Context, string, time.Time) bool { return s.agentSurvives },
		PeerReached: func(context.Context, probe.Key, time.Duration) (reached, complete bool) {
			complete = time.Since(evidence.Load().Since) >= s.peersAnswerAfter
			return complete && s.peerReached, complete
		},
		KnowledgeSince: neverPaused,
		Logger:         slog.New(slog.DiscardHandler),
	})
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { w.Run(ctx) })
	// Each decision uses a new registry, which has no earlier state for its guard to keep.
	isServed := func() bool {
		members, revision := r.store.MembersAndRevision()
		snap, _ := registry.New(registry.Options{}).Decide(registry.Input{
			Now: time.Now(), Settled: true, Members: members, RegistrationRevision: revision,
			Evidence: map[probe.Key]probe.Evidence{key: *evidence.Load()},
		})
		w.Update(snap)
		service, _ := snap.Find("shop")
		list := service.EndpointsAt(address)
		return len(list) > 0 && list[0].State == registry.StateHealthy
	}
	isServed()
	time.Sleep(time.Minute)

	evidence.Store(&probe.Evidence{Verdict: probe.Good, Since: time.Now(), Probed: true})
	for i := range 3000 {
		// The guard keeps a silent endpoint, but not one whose registration counts as ended.
		if i == 100 && s.peersAnswerAfter > 0 && !r.registration().Registered.Refused {
			r.Error("the guard may keep the endpoint while the other servers cannot be asked")
		}
		if isServed() && !s.wantServed {
			r.Fatal("the endpoint is back in service without a confirmation")
		}
		time.Sleep(10 * time.Millisecond)
	}
	if m := r.registration().Registered; isServed() != s.wantServed || m.Unconfirmed == s.wantServed || m.Refused == s.wantServed {
		r.Fatalf("in the end the endpoint is served: %t, with %+v", isServed(), m)
	}
	if _, _, overdue := r.store.AgentOf(key); overdue != (s.wantServed || s.wantUndecided) {
		r.Errorf("the replicated registration is still active: %t", overdue)
	}

	// An agent that does not list the container settles the question.
	a, disconnect = r.agent()
	defer disconnect()
	r.hear(a, agentproto.Entry{State: agentproto.SnapshotEnd})
	synctest.Wait()
	if m := r.registration().Registered; m.Unconfirmed || !m.Refused {
		r.Errorf("after the agent's report it is %+v", m)
	}
}
