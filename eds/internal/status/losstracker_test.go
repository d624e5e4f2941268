package status

import (
	"net/netip"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/replica"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func drainOf(service, addr string) []override.Override {
	return []override.Override{{
		Service: service, Endpoint: addr, State: override.Drain, Stamp: replica.Stamp{Wall: 1},
	}}
}

func TestLossEndsWhenTheEndpointIsHealthyAgainButDrained(t *testing.T) {
	for _, addr := range []string{"10.0.0.2:81", "10.0.0.2:9000"} { // The endpoint returns at its old port or another.
		p := newPool(t)
		p.setVerdict("web", probe.Dead, 2)
		p.expectProblem(time.Minute, "part", "web: 1 of 3 endpoints went down")
		p.overrides = drainOf("web", addr)
		p.expectProblem(time.Second, "part")

		p.updateMember(4, func(m *fleet.Member) {
			m.ID[14], m.Started, m.Endpoint.Addr = 1, p.in.Now, netip.MustParseAddrPort(addr)
		})
		p.setVerdict("web", probe.Good, 2)
		if s := p.expectProblem(time.Second, ""); len(p.in.Losses.ByService) > 0 {
			t.Errorf("with the endpoint back at %s, the notes are %+v", addr, s.Notes)
		}
	}
}

func TestDrainedEndpointDoesNotMakeUpForAnotherOnItsMachine(t *testing.T) {
	p := newPool(t)
	p.overrides = drainOf("web", "10.0.0.2:9000")
	p.updateMember(3, func(m *fleet.Member) { m.Endpoint.Addr = netip.MustParseAddrPort("10.0.0.2:9000") })
	p.setVerdict("web", probe.Good, 1)
	p.memory = LossTracker{} // The move is not part of the test.
	p.expectProblem(time.Minute, "")
	p.setVerdict("web", probe.Dead, 2)
	p.expectProblem(time.Second, "part", "web: 1 of 3 endpoints went down 0s ago, and 1 is left")
	p.expectProblem(time.Minute, "part")
}

func TestMachineWithAHealthyDrainedEndpointIsNotReportedAsDown(t *testing.T) {
	p := poolOf(t, "api", "cart", "web")
	p.overrides = drainOf("api", "10.0.0.2:80")
	p.expectProblem(time.Minute, "")
	p.setVerdict("cart", probe.Dead, 2)
	p.setVerdict("web", probe.Dead, 2)
	p.expectProblem(time.Second, "part", "1 of 3 endpoints went down")
}

func TestMachineWithAHealthyContainerIsNotReportedAsDown(t *testing.T) {
	p := poolOf(t, "api", "cart", "web")
	p.updateMember(1, func(m *fleet.Member) { m.Endpoint.Tags = map[string]string{agentproto.TagMachine: "web-2"} })
	p.expectProblem(time.Minute, "")
	p.setVerdict("cart", probe.Dead, 2)
	p.setVerdict("web", probe.Dead, 2)
	p.expectProblem(time.Second, "part", "1 of 3 endpoints went down")
}
