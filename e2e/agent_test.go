package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/faults"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// What a person types: the one on each machine, the other for each container.
const (
	agentLine     = "rollcall agent --join 10.0.0.5 --gossip-key-file gossip.key"
	containerLine = "docker run -d -p 8080 --label rollcall.service=shop my/shop"
)

// killLines end the program of container $c, and no process of the engine.
const killLines = "pid=$(docker inspect --format {{.State.Pid}} $c)\nkill -9 $pid"

// shops are two machines with a container engine and an agent, between two EDS servers and an Envoy on three more.
type shops struct {
	*readmeHosts
	servers  []*localfleet.Process
	machines []*engineHost
	agents   []*localfleet.Process
	admin    *localfleet.Admin
	client   *localfleet.Client
}

// newShops has no container yet. The flags are those of Envoy.
func newShops(t *testing.T, flags string) *shops {
	t.Helper()
	const proxy = "10.0.0.9"
	s := &shops{readmeHosts: newReadmeHosts(t, "10.0.0.5", "10.0.0.6", "10.0.0.7", "10.0.0.8", proxy)}
	for _, prefix := range []string{"(umask 077; rollcall keygen gossip", "rollcall certs init"} {
		must(t, 0, terminal(t, s.home, "sh -c '"+s.line(prefix)+"'").Wait(testContext(t, waitTimeout)))
	}
	for _, host := range []string{"10.0.0.5", "10.0.0.6"} {
		s.servers = append(s.servers, s.startOn(host, s.line("rollcall eds --gossip "+host)))
	}
	s.machines = s.engines("10.0.0.7", "10.0.0.8")
	for _, m := range s.machines {
		s.agents = append(s.agents, m.typeCommand(agentLine))
	}
	dial := s.network.Dialer(s.index[proxy])
	s.admin, s.client = localfleet.NewAdminVia(localfleet.DefaultAddresses().Admin, dial), localfleet.NewClientVia(localfleet.DefaultAddresses().Listener, true, dial)
	t.Cleanup(s.client.Close)
	must(t, 0, s.startOn(proxy, s.line("rollcall envoy run --eds")+" --service shop "+flags).Await(testContext(t, waitTimeout), s.admin.Ready))
	return s
}

// awaitContainers waits until Envoy uses these containers, and no other.
func (s *shops) awaitContainers(want ...container) {
	s.t.Helper()
	var addrs []string
	for _, c := range want {
		addrs = append(addrs, c.addr)
	}
	slices.Sort(addrs)
	if err := localfleet.Eventually(testContext(s.t, waitTimeout), func(ctx context.Context) error {
		got, err := s.admin.HealthyAddrs(ctx, localfleet.Backend)
		if err == nil && !slices.Equal(got, addrs) {
			err = fmt.Errorf("envoy has %q, want %q", got, addrs)
		}
		return err
	}); err != nil {
		s.t.Fatal(err)
	}
}

// awaitServerHas waits until the EDS server on a host has settled and serves exactly these containers.
func (s *shops) awaitServerHas(host string, want ...container) {
	s.t.Helper()
	api := s.api(host)
	must(s.t, 0, localfleet.Eventually(testContext(s.t, waitTimeout), api.Ready))
	must(s.t, 0, localfleet.Eventually(testContext(s.t, waitTimeout), func(ctx context.Context) error {
		service, err := api.Service(ctx, "shop")
		var served []string
		for _, h := range service.Hosts {
			if h.Served {
				served = append(served, fmt.Sprint(h.IP, ":", h.Port))
			}
		}
		isMissing := func(c container) bool { return !slices.Contains(served, c.addr) }
		if err == nil && (len(served) != len(want) || slices.ContainsFunc(want, isMissing)) {
			err = fmt.Errorf("the EDS server on %s serves %q", host, served)
		}
		return err
	}))
}

func TestContainersOfTwoMachinesSurviveWhatDiesBesideThem(t *testing.T) {
	t.Parallel()
	s := newShops(t, "")
	a, b := s.machines[0], s.machines[1]
	a1 := a.runs(containerLine)
	s.awaitContainers(a1)
	loads := faults.Loads{localfleet.StartLoad(testContext(t, 2*waitTimeout), s.client, 100)}
	b1 := b.runs(containerLine)
	s.awaitContainers(a1, b1)

	s.agents[0].Kill()
	a2 := a.runs(containerLine)
	a1.does(killLines)
	s.awaitContainers(b1)
	s.agents[0] = a.typeCommand(agentLine)
	s.awaitContainers(a2, b1)

	s.awaitServerHas("10.0.0.6", a2, b1) // Envoy may have learned of them from the server that is about to die.
	s.servers[0].Kill()
	b1.does(killLines)
	s.awaitContainers(a2)
	b2 := b.runs(containerLine)
	s.awaitContainers(a2, b2)

	cut := time.Now()
	must(t, 0, s.network.Cut(t.Context(), s.index[a.host], true))
	s.awaitContainers(b2)
	t.Log("a machine is cut off, and Envoy knows after", time.Since(cut).Round(time.Millisecond))
	must(t, 0, s.network.Cut(t.Context(), s.index[a.host], false))
	s.awaitContainers(a2, b2)

	const steps = 8 // in which one came or went; a live one that had gone for a moment would make more
	if changes := mustFunc(s.admin.MembershipChanges(t.Context(), localfleet.Backend))(t); changes != steps {
		t.Errorf("the endpoints of envoy changed %d times, want %d", changes, steps)
	}
	assertNoneLost(t, loads)
}
