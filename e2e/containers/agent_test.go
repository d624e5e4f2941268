package containers

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/docs"
	"github.com/rollcall-fleet/rollcall/e2e/harness/engines"
	"github.com/rollcall-fleet/rollcall/e2e/harness/lan"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/e2e/scenarios"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// killLines end the program of container $c, and no process of the engine.
const killLines = "pid=$(docker inspect --format {{.State.Pid}} $c)\nkill -9 $pid"

// shops are two machines with a container engine and an agent, between two EDS servers and an Envoy on three more.
type shops struct {
	*lan.Machines
	servers  []*localfleet.Process
	machines []*engines.Engine
	agents   []*localfleet.Process
	admin    *testfleet.Admin
	client   *testfleet.Client
}

// newShops has no container yet. The flags are those of Envoy.
func newShops(t *testing.T, flags string) *shops {
	t.Helper()
	const proxy = "10.0.0.9"
	s := &shops{Machines: lan.New(t, "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", proxy)}
	for _, prefix := range []string{"(umask 077; rollcall keygen gossip", "rollcall certs init"} {
		must.NoError(t, harness.Terminal(t, s.Home, "sh -c '"+s.ManualCommand(docs.OwnKeysSection, prefix)+"'").Wait(harness.Context(t)))
	}
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		s.servers = append(s.servers, s.StartOn(host, s.ManualCommand(docs.OwnKeysSection, "rollcall eds --gossip "+host)))
	}
	s.machines = engines.StartPodman(s.Machines, "10.0.0.7", "10.0.0.8")
	for _, m := range s.machines {
		s.agents = append(s.agents, m.Start(engines.AgentCommand))
	}
	dial := s.Dialer(proxy)
	s.admin, s.client = testfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, dial), testfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, dial)
	t.Cleanup(s.client.Close)
	must.NoError(t, s.StartOn(proxy, s.ManualCommand(docs.OwnKeysSection, "rollcall envoy run --eds")+" --service shop "+flags).Await(harness.Context(t), s.admin.Ready))
	return s
}

// awaitContainers waits until Envoy uses these containers, and no other.
func (s *shops) awaitContainers(want ...engines.Container) {
	s.T.Helper()
	var addrs []string
	for _, c := range want {
		addrs = append(addrs, c.Address)
	}
	slices.Sort(addrs)
	if err := localfleet.Eventually(harness.Context(s.T), func(ctx context.Context) error {
		got, err := s.admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && !slices.Equal(got, addrs) {
			err = fmt.Errorf("envoy has %q, want %q", got, addrs)
		}
		return err
	}); err != nil {
		s.T.Fatal(err)
	}
}

// awaitServerHas waits until the EDS server on a host has settled and serves exactly these containers.
func (s *shops) awaitServerHas(host string, want ...engines.Container) {
	s.T.Helper()
	api := s.API(host)
	harness.Eventually(s.T, api.Ready)
	harness.Eventually(s.T, func(ctx context.Context) error {
		service, err := api.Service(ctx, "shop")
		var served []string
		for _, h := range service.Hosts {
			if h.Served {
				served = append(served, fmt.Sprint(h.IP, ":", h.Port))
			}
		}
		isMissing := func(c engines.Container) bool { return !slices.Contains(served, c.Address) }
		if err == nil && (len(served) != len(want) || slices.ContainsFunc(want, isMissing)) {
			err = fmt.Errorf("the EDS server on %s serves %q", host, served)
		}
		return err
	})
}

func TestContainersStayInServiceWhenOtherProcessesDie(t *testing.T) {
	harness.Parallel(t)
	s := newShops(t, "")
	a, b := s.machines[0], s.machines[1]
	a1 := a.Run(engines.RunCommand)
	s.awaitContainers(a1)
	loads := scenarios.Loads{localfleet.StartLoad(harness.ContextFor(t, 2*harness.Timeout), s.client, 100)}
	b1 := b.Run(engines.RunCommand)
	s.awaitContainers(a1, b1)

	s.agents[0].Kill()
	a2 := a.Run(engines.RunCommand)
	runOnContainer(a1, killLines)
	s.awaitContainers(b1)
	s.agents[0] = a.Start(engines.AgentCommand)
	s.awaitContainers(a2, b1)

	s.awaitServerHas("10.0.0.6", a2, b1) // Envoy may have learned of them from the server that is about to die.
	// Each step in which a container came or went is one change. A live one that had gone for a moment would make more.
	changes := func() int { return must.Get(s.admin.MembershipChanges(t.Context(), localfleet.Backend))(t) }
	if n := changes(); n > 4 {
		t.Errorf("before the EDS server died, the endpoints of envoy changed %d times, want 4", n)
	}
	s.servers[0].Kill()
	runOnContainer(b1, killLines)
	s.awaitContainers(a2)
	b2 := b.Run(engines.RunCommand)
	s.awaitContainers(a2, b2)
	// If Envoy had to reconnect, it got a1 once more, as unhealthy, which makes up to two more changes. Had it lost a2
	// instead, which was its only endpoint, requests would have failed.
	beforeCut := changes()
	if beforeCut < 6 || beforeCut > 8 {
		t.Errorf("before the cut, the endpoints of envoy changed %d times, want 6 to 8", beforeCut)
	}

	cut := time.Now()
	must.NoError(t, s.Network.Cut(t.Context(), s.Index[a.Host], true))
	s.awaitContainers(b2)
	t.Log("a machine is cut off, and Envoy knows after", time.Since(cut).Round(time.Millisecond))
	must.NoError(t, s.Network.Cut(t.Context(), s.Index[a.Host], false))
	s.awaitContainers(a2, b2)

	if n := changes() - beforeCut; n != 2 {
		t.Errorf("since the cut, the endpoints of envoy changed %d times, want 2", n)
	}
	harness.AssertNoneLost(t, loads)
}
