package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func TestSilentAgentIsOneNoteThatNamesItsMachine(t *testing.T) {
	p := newPool(t)
	late := func(watched bool) func(*fleet.Member) {
		return func(m *fleet.Member) {
			m.Probe = fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}
			m.Liveness, m.Registered = fleet.Dead, fleet.Registered{By: m.Endpoint.Addr.Addr().String(), Watched: watched}
			if watched {
				m.Endpoint.Tags = map[string]string{"machine": "web-1"}
			}
		}
	}
	p.updateMember(0, late(true))
	p.updateMember(3, late(true))
	p.updateMember(1, late(false))
	notes := slices.DeleteFunc(p.expectProblem(time.Minute, "").Notes, func(f client.Finding) bool { return f.Kind != string(finding.KindRenewalOverdue) })
	if len(notes) != 2 {
		t.Fatalf("the notes are %+v, want one of the agent and one of the program", notes)
	}
	for _, want := range []string{"lost contact with the agent on machine web-1; 2 endpoints still respond", "cart 10.0.0.2:80 still responds, but has stopped renewing", "updates its Consul TTL check"} {
		if !slices.ContainsFunc(notes, func(f client.Finding) bool { return strings.Contains(f.Text, want) }) {
			t.Errorf("no note says %q: %+v", want, notes)
		}
	}
}
