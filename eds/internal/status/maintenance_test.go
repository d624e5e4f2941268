package status

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/fleet"
)

func enterMaintenance(m *fleet.Member) {
	m.Endpoint.Health = fleet.Unhealthy
	m.Registered = fleet.Registered{By: "10.0.0.1", InMaintenance: true, MaintenanceReason: "new\ndisk"}
}

func TestMaintenanceIsOnlyANoteEvenIfTheProcessStops(t *testing.T) {
	p := poolOf(t, "web")
	p.updateMember(0, enterMaintenance)
	for _, verdict := range []probe.Verdict{probe.Good, probe.Dead} {
		p.setVerdict("web", verdict, 1)
		s := p.expectProblem(time.Second, "")
		const want = "web: 10.0.0.1:80 is in maintenance until that is turned off (new disk)"
		if len(s.Notes) != 1 || s.Notes[0].Text != want || s.Endpoints.Lost != 0 {
			t.Errorf("verdict %v: %d endpoints are lost, and the notes are %+v", verdict, s.Endpoints.Lost, s.Notes)
		}
		if svc, _ := p.in.Snapshot.Find("web"); !svc.IsOutOnPurpose(svc.Endpoints[0]) {
			t.Errorf("verdict %v: the endpoint counts against the service's availability", verdict)
		}
	}
}

func TestMaintenanceOfEveryEndpointIsAProblemThatGivesTheReason(t *testing.T) {
	p := poolOf(t, "web")
	for i := range p.members {
		p.updateMember(i, enterMaintenance)
	}
	p.expectProblem(time.Second, string(finding.KindEmpty), "has been out of service for", "in maintenance: new disk")
}

func TestMaintenanceEndsALossOnlyOnceTheProcessRunsAgain(t *testing.T) {
	p := poolOf(t, "web")
	p.setVerdict("web", probe.Dead, 1)
	p.expectProblem(time.Second, string(finding.KindPartialLoss))
	p.updateMember(0, enterMaintenance)
	p.expectProblem(time.Second, string(finding.KindPartialLoss))
	p.setVerdict("web", probe.Good, 1)
	p.expectProblem(time.Second, "")
}
