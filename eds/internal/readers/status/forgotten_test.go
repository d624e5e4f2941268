package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/calls"
)

// forgetWeb lets an hour pass, after which gossip has forgotten the members of web.
func (p *pool) forgetWeb() {
	p.in.EmptyServices = p.in.EmptyServices.Observe(p.in.Now, new(registry.Snapshot), p.in.Snapshot)
	p.members, p.in.Now = p.members[:webMembers[0]], p.in.Now.Add(time.Hour)
}

func TestForgottenServiceIsAProblemWhileItIsAskedForByName(t *testing.T) {
	p := newPool(t)
	healthy := p.in.Snapshot
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	p.expectProblem(0, "empty")
	p.forgetWeb()
	s := p.expectProblem(0, "empty", "web: no endpoint in service for 1h0m0s; 1 Envoy asks for it",
		"if intended, rollcall retire web")
	if len(s.AskedOnly) > 0 {
		t.Errorf("%q is said never to have had a member", s.AskedOnly)
	}
	p.in.Envoys[0].All = true
	p.expectProblem(0, "")
	if empty := p.in.EmptyServices.Observe(p.in.Now, p.in.Snapshot, healthy); len(empty) > 0 || len(p.in.EmptyServices) != 1 {
		t.Errorf("after its return the empty services are %v, and the earlier ones %v", empty, p.in.EmptyServices)
	}
}

func TestRetiredServiceStaysRetiredOnceItIsForgotten(t *testing.T) {
	p := newPool(t)
	p.shutDown(fleet.Alive, webMembers...)
	p.in.Dismissed = dismissal.Set{{Kind: "empty", Service: "web", Through: p.in.Now}}
	p.expectProblem(time.Minute, "")
	p.shutDown(fleet.Left, webMembers...)
	p.expectProblem(time.Minute, "")
	p.forgetWeb()
	p.expectProblem(0, "")
}

func TestOnlyTheLatestEmptyServicesAreRemembered(t *testing.T) {
	var empty EmptyServices
	for i := range maxEmptyServices + 1 {
		serving := settled(service(fmt.Sprint(i), endpoint("10.0.0.1:80", registry.StateHealthy, true)))
		empty = empty.Observe(now.Add(time.Duration(i)), serving, settled())
	}
	if _, hasOldest := empty["0"]; hasOldest || len(empty) != maxEmptyServices {
		t.Errorf("%d services are remembered, including the oldest: %t", len(empty), hasOldest)
	}
}

func TestCrashedServiceStaysAProblemWithCallsUntilItIsRetired(t *testing.T) {
	p := newPool(t)
	p.in.Envoys[0].All, p.in.Envoys[0].Node = true, calls.NodeID
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	p.expectProblem(0, "empty")
	p.forgetWeb()
	p.in.Envoys[0].Services = nil
	p.expectProblem(0, "empty", "did not shut down normally", "rollcall retire web")
	p.in.Dismissed, _ = Dismiss([]Report{ReportOf(p.in)}, dismissal.Dismissal{Kind: "empty", Service: "web", Through: p.in.Now})
	p.expectProblem(0, "")
}

func TestStoppedServiceIsNoProblemWithCalls(t *testing.T) {
	p := newPool(t)
	p.in.Envoys[0].All, p.in.Envoys[0].Node = true, calls.NodeID
	p.shutDown(fleet.Left, webMembers...)
	p.expectProblem(time.Second, "")
	p.forgetWeb()
	p.expectProblem(0, "")
}

func TestTCPListenerAsksForItsServiceByName(t *testing.T) {
	p := newPool(t)
	p.in.Envoys[0].All, p.in.Envoys[0].TCPServices = true, []string{"web"}
	p.shutDown(fleet.Left, webMembers...)
	p.expectProblem(time.Second, "empty", "1 Envoy asks for it")
	p.forgetWeb()
	p.in.Envoys[0].Services = nil
	p.expectProblem(0, "empty", "1 Envoy asks for it")
}
