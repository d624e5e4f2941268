package status_test

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/eds/internal/status"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

func TestCallsOutageIsAProblemOnceOverdue(t *testing.T) {
	now := time.Now()
	overdue := agentproto.CallsOutage{Since: now.Add(-48 * time.Hour), Overdue: true}
	isAboutCalls := func(f client.Finding) bool {
		return f.Dismiss.Kind == string(finding.KindCallsDown) && f.Name == "web-1"
	}
	for name, c := range map[string]struct {
		outage            agentproto.CallsOutage
		isProblem, isNote bool
	}{
		"working or turned off": {agentproto.CallsOutage{}, false, false},
		"briefly down":          {agentproto.CallsOutage{Since: now}, false, true},
		"overdue":               {overdue, true, false},
	} {
		agent := observed.AgentReport{IP: netip.MustParseAddr("10.0.0.7")}
		agent.Name, agent.CallsOutage = "web-1", c.outage
		got := status.Evaluate(status.Input{Now: now, Snapshot: new(registry.Snapshot), Agents: []observed.AgentReport{agent}})
		if slices.ContainsFunc(got.Problems, isAboutCalls) != c.isProblem || slices.ContainsFunc(got.Notes, isAboutCalls) != c.isNote {
			t.Errorf("%s: the problems are %+v, and the notes %+v", name, got.Problems, got.Notes)
		}
	}
}

// The status is usually read on another machine, where a pasted command would change the wrong Envoy.
func TestCallsOutageSuggestsOnlyReadingTheLog(t *testing.T) {
	var agent observed.AgentReport
	agent.CallsOutage = agentproto.CallsOutage{Since: time.Now(), Overdue: true}
	got := status.Evaluate(status.Input{Now: time.Now(), Snapshot: new(registry.Snapshot), Agents: []observed.AgentReport{agent}})
	isWanted := func(f client.Finding) bool {
		return strings.HasPrefix(f.Command, "journalctl ") && f.Then == "" && strings.Contains(f.Text, "docs/alerts.md#rollcallcallsdown")
	}
	if !slices.ContainsFunc(got.Problems, isWanted) {
		t.Errorf("the problems are %+v", got.Problems)
	}
}

func TestFindingsTellAMachinesEnvoysApart(t *testing.T) {
	for _, c := range []struct{ node, name, text string }{
		{"envoy", "Envoy envoy", "Envoy on web-1 rejected"},
		{"calls", "Envoy calls on web-1", "Envoy calls on web-1 rejected"},
	} {
		e := ledger.Envoy{Refusing: true, Node: c.node, Host: "web-1", NACK: new(ledger.NACK)}
		got := status.Evaluate(status.Input{Now: time.Now(), Snapshot: new(registry.Snapshot), Envoys: []ledger.Envoy{e}})
		isWanted := func(f client.Finding) bool { return f.Name == c.name && strings.HasPrefix(f.Text, c.text) }
		if !slices.ContainsFunc(got.Problems, isWanted) {
			t.Errorf("the problems are %+v, want %+v", got.Problems, c)
		}
	}
}
