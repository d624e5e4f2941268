package status_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/readers/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestCallsOutageIsAProblemOnceOverdueOnAMachineWithApplications(t *testing.T) {
	now := time.Now()
	overdue := agentproto.CallsOutage{Since: now.Add(-48 * time.Hour), Overdue: true}
	isAboutCalls := func(f client.Finding) bool {
		return f.Dismiss.Kind == string(finding.KindCallsDown) && f.Name == "web-1"
	}
	for name, c := range map[string]struct {
		outage            agentproto.CallsOutage
		application       string
		liveness          fleet.Liveness
		isProblem, isNote bool
	}{
		"working or turned off": {agentproto.CallsOutage{}, "10.0.0.7:80", fleet.Alive, false, false},
		"briefly down":          {agentproto.CallsOutage{Since: now}, "10.0.0.7:80", fleet.Alive, false, true},
		"overdue":               {overdue, "10.0.0.7:80", fleet.Alive, true, false},
		"application elsewhere": {overdue, "10.0.0.8:80", fleet.Alive, false, true},
		"application has left":  {overdue, "10.0.0.7:80", fleet.Left, false, true},
	} {
		agent := observed.AgentReport{IP: netip.MustParseAddr("10.0.0.7")}
		agent.Name, agent.CallsOutage = "web-1", c.outage
		member := &fleet.Member{Service: "shop", Liveness: c.liveness}
		member.Endpoint.Addr = netip.MustParseAddrPort(c.application)
		got := status.Evaluate(status.Input{
			Now: now, Snapshot: &registry.Snapshot{Members: []*fleet.Member{member}}, Agents: []observed.AgentReport{agent},
		})
		if slices.ContainsFunc(got.Problems, isAboutCalls) != c.isProblem || slices.ContainsFunc(got.Notes, isAboutCalls) != c.isNote {
			t.Errorf("%s: the problems are %+v, and the notes %+v", name, got.Problems, got.Notes)
		}
	}
}

func TestFindingsTellAMachinesEnvoysApart(t *testing.T) {
	for node, want := range map[string]string{"envoy": "Envoy on web-1 rejected", "calls": "Envoy calls on web-1 rejected"} {
		e := ledger.Envoy{Refusing: true, Client: ledger.Client{Node: node, Host: "web-1", NACK: new(ledger.NACK)}}
		problems := status.Evaluate(status.Input{Now: time.Now(), Snapshot: new(registry.Snapshot), Envoys: []ledger.Envoy{e}}).Problems
		if !slices.ContainsFunc(problems, func(f client.Finding) bool { return strings.HasPrefix(f.Text, want) && f.Name == "Envoy "+node }) {
			t.Errorf("the problems are %+v, want %q", problems, want)
		}
	}
}
