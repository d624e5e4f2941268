package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

const startAdvice = "machine m1 is back after its reboot, but container app is not; if it did not start, run `docker start app` on m1"

// shutDownMachine makes the given members containers that have stopped with the machine m1. Its agent has yet to exit.
func (p *pool) shutDownMachine(members ...int) {
	tags := map[string]string{agentproto.TagMachine: "m1", agentproto.TagContainer: "app"}
	p.members = append(p.members, &fleet.Member{
		ID: uuid.UUID{99}, Role: fleet.RoleAgent, Liveness: fleet.Alive, Since: now, Endpoint: fleet.Endpoint{Tags: tags},
	})
	p.advance(time.Minute)
	for _, i := range members {
		p.updateMember(i, func(m *fleet.Member) { m.Endpoint.Tags, m.HealthDetail = tags, agentproto.ShutdownDetail })
		p.setVerdict(p.members[i].Service, probe.Dead, p.members[i].ID[15])
	}
	p.advance(0)
}

// setAgent changes the liveness of the agent that shutDownMachine has added, a second later.
func (p *pool) setAgent(liveness fleet.Liveness) {
	p.advance(time.Second)
	p.updateMember(len(p.members)-1, func(m *fleet.Member) { m.Liveness, m.Since = liveness, p.in.Now })
}

func TestContainerThatIsMissingAfterARebootGetsDockerStart(t *testing.T) {
	for kind, members := range map[string][]int{"part": {0}, "zone": {0, 3}, "empty": {0, 1, 2}} {
		t.Run(kind, func(t *testing.T) {
			p := newPool(t)
			expectShutDown := func(after time.Duration) {
				t.Helper()
				if s := fmt.Sprint(p.expectProblem(after, kind)); !strings.Contains(s, "has shut down") || strings.Contains(s, "reboot") {
					t.Errorf("the machine is not back, but the status is %s", s)
				}
			}
			p.shutDownMachine(members...)
			expectShutDown(time.Second)
			p.setAgent(fleet.Left)
			expectShutDown(time.Second)

			p.setAgent(fleet.Alive)
			s := fmt.Sprint(p.expectProblem(0, kind, startAdvice))
			if strings.Contains(s, "shut down") || strings.Contains(s, "docker logs") {
				t.Errorf("the machine is back, but the status is %s", s)
			}
		})
	}
}

func TestContainerThatHasStartedAfterARebootButIsNotReadyGetsItsLog(t *testing.T) {
	p := newPool(t)
	p.shutDownMachine(0, 1, 2)
	p.setAgent(fleet.Alive)
	p.in.Agents = []observed.AgentReport{{Name: "m1"}}
	withUnserved("cart", "not ready", false)(&p.in)
	s := p.expectProblem(0, "empty", "its machine has rebooted", "not ready", "docker logs")
	if strings.Contains(s.Problems[0].Text, "docker start") {
		t.Errorf("the problem is %q", s.Problems[0].Text)
	}
}

func TestMachineThatHasRebootedGetsOneCommandForAllItsContainers(t *testing.T) {
	p := newPool(t)
	p.shutDownMachine(0, 3)
	p.updateMember(3, func(m *fleet.Member) {
		m.Endpoint.Tags = map[string]string{agentproto.TagMachine: "m1", agentproto.TagContainer: "db"}
	})
	p.setAgent(fleet.Alive)
	p.expectProblem(0, "zone", "2 containers are not; if they did not start, run `docker start app db` on m1")
}

func TestRebootIsNoticedIfTheServerLearnedOfTheAgentFirst(t *testing.T) {
	p := newPool(t)
	p.shutDownMachine(0, 1, 2)
	p.expectProblem(20*time.Second, "empty", startAdvice)
}
