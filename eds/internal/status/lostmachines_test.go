package status

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/roster"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// containerPool runs a container of each service on the machines web-1 to web-3, which are in no zone.
func containerPool(t *testing.T, services ...string) *pool {
	p := poolOf(t, services...)
	for i := range p.members {
		p.updateMember(i, func(m *fleet.Member) {
			m.Registered = fleet.Registered{By: m.Endpoint.Addr.Addr().String(), Watched: true}
			m.Endpoint.Locality = fleet.Locality{}
			m.Endpoint.Tags = map[string]string{"machine": fmt.Sprint("web-", m.ID[15]), "container": m.Service}
		})
	}
	p.expectProblem(time.Minute, "")
	return p
}

// killContainers ends the registrations of the containers on web-2.
func (p *pool) killContainers() {
	for i, m := range p.members {
		if m.ID[15] == 2 && m.Liveness == fleet.Alive {
			p.updateMember(i, func(m *fleet.Member) { m.Liveness, m.Since, m.Registered.Refused = fleet.Dead, p.in.Now, true })
			p.setVerdict(m.Service, probe.Dead, 2)
		}
	}
	p.advance(0)
}

func (p *pool) stopServer() {
	p.in.MissingServers = []roster.Missing{{JoinedAs: "web-2",
		Address: netip.MustParseAddrPort("10.0.0.2:7946"), AgentMachine: "web-2", StoppedAt: p.in.Now}}
}

// expectOnlyMachine expects that web-2 is the first finding, and the cause of all others.
func (p *pool) expectOnlyMachine(s client.Status) {
	p.Helper()
	all := slices.Concat(s.Problems, s.Notes)
	isSeparate := func(f client.Finding) bool { return f.Because != "machine web-2" }
	if len(all) == 0 || keyOf(&all[0]) != "machine web-2" || slices.ContainsFunc(all[1:], isSeparate) {
		p.Errorf("after %s the findings are %+v", p.in.Now.Sub(now), all)
	}
}

func TestStoppedServerIsAProblemOnceARebootWouldBeOver(t *testing.T) {
	p := containerPool(t, "web")
	p.stopServer()
	p.expectProblem(119*time.Second, "")
	s := p.expectProblem(time.Second, "server_away", "then rollcall dismiss server_away 10.0.0.2:7946")
	if command := s.Problems[0].IfIntended; command != "" {
		t.Errorf("the machine's endpoints still serve, but the status offers %q", command)
	}
}

func TestLostMachineWithAServerIsOneProblemThatNeverAges(t *testing.T) {
	for _, services := range [][]string{{"web"}, {"cart", "web"}} {
		p := containerPool(t, services...)
		p.stopServer()
		p.killContainers()
		advice := []string{"rollcall machines revoke web-2", "rollcall dismiss server_away 10.0.0.2:7946"}
		p.expectOnlyMachine(p.expectProblem(2*time.Minute, "machine", advice...))
		p.expectOnlyMachine(p.expectProblem(20*time.Minute, "machine", advice...))
		p.members = slices.DeleteFunc(slices.Clone(p.members), func(m *fleet.Member) bool { return m.ID[15] == 2 })
		p.expectOnlyMachine(p.expectProblem(48*time.Hour, "machine", advice...))
		p.in.MissingServers = nil
		p.expectProblem(0, "")
	}
}

func TestMachineThatAnAutoScalerRemovedIsOneProblemThatEnds(t *testing.T) {
	for _, services := range [][]string{{"web"}, {"cart", "web"}} {
		p := containerPool(t, services...)
		p.killContainers()
		agent := &fleet.Member{
			Role: fleet.RoleAgent, Liveness: fleet.Dead, Gossip: netip.MustParseAddrPort("10.0.0.2:7946"),
			Endpoint: fleet.Endpoint{Tags: map[string]string{"machine": "web-2"}},
		}
		tracker := observed.NewAgentTracker(nil)
		observeAgent := func() {
			p.in.LostAgents = tracker.Observe(observed.AgentEvidence{
				Now: p.in.Now, Snapshot: p.in.Snapshot, Members: []*fleet.Member{agent},
				MachineAnswers: map[string]bool{agent.ID.String(): false},
			})
		}
		observeAgent()
		p.expectOnlyMachine(p.expectProblem(time.Minute, "machine"))
		p.advance(9 * time.Minute)
		observeAgent()
		if s := p.expectProblem(0, ""); len(services) > 1 {
			p.expectOnlyMachine(s)
		}
	}
}

func TestContainerThatReturnsOnAnotherPortLeavesNothingDown(t *testing.T) {
	p := containerPool(t, "cart", "web")
	restarted := []fleet.Member{*p.members[1], *p.members[4]}
	p.killContainers()
	p.expectProblem(time.Minute, "machine")
	for _, m := range restarted {
		m.ID[0] += 10
		m.Started = p.in.Now
		m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), m.Endpoint.Addr.Port()+1000)
		p.members = append(slices.Clone(p.members), &m)
		p.evidence[probe.KeyOf(&m)] = probe.Evidence{Verdict: probe.Good, Since: p.in.Now, Probed: true}
	}
	if s := p.expectProblem(time.Minute, ""); len(s.Notes) > 0 || s.Endpoints.Lost > 0 {
		t.Errorf("%d endpoints are lost, and the notes are %+v", s.Endpoints.Lost, s.Notes)
	}
	p.killContainers()
	p.expectProblem(time.Minute, "machine", "all 2 endpoints")
}

func TestOldPortOfARestartedContainerIsNotReportedOnceItsLaterRunIsForgotten(t *testing.T) {
	for name, hasNewID := range map[string]bool{"another container takes the later port": true, "it is renamed": false} {
		t.Run(name, func(t *testing.T) {
			p := containerPool(t, "web")
			p.killContainers()
			p.expectProblem(time.Minute, "part")
			restarted := *p.members[0]
			restarted.ID[0], restarted.Started = 10, p.in.Now
			restarted.Endpoint.Addr, restarted.Endpoint.Tags = netip.MustParseAddrPort("10.0.0.2:1080"), p.members[1].Endpoint.Tags
			p.members = append(slices.Clone(p.members), &restarted)
			p.evidence[probe.KeyOf(&restarted)] = probe.Evidence{Verdict: probe.Good, Since: p.in.Now, Probed: true}
			p.expectProblem(time.Second, "")

			p.updateMember(3, func(m *fleet.Member) {
				m.Endpoint.Tags = map[string]string{"machine": "web-2", "container": "web-next"}
				if hasNewID {
					m.ID[0]++
				}
			})
			p.evidence[probe.KeyOf(p.members[3])] = probe.Evidence{Verdict: probe.Good, Since: p.in.Now, Probed: true}
			p.expectProblem(time.Second, "")
			p.registry = p.registry.Fork() // The index is rebuilt, as it is for a preview.
			if s := p.expectProblem(time.Second, ""); len(s.Notes) > 0 || s.Endpoints.Lost > 0 {
				t.Errorf("%d endpoints are lost, and the notes are %+v", s.Endpoints.Lost, s.Notes)
			}
		})
	}
}
