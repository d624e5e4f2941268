package status

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/override"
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

func TestServiceWithAPlaceholderClusterIsStillAskedFor(t *testing.T) {
	routeTo := func(service string) func(*pool) {
		route := override.Override{Route: "example.org", To: []override.Target{{Service: service, Weight: 1}}}
		return together(overrideIs(route), func(p *pool) { p.in.Overrides = p.overrides })
	}
	crash := func(p *pool) { p.setVerdict("web", probe.Dead, 1, 2, 3) }
	stop := func(p *pool) { p.shutDown(fleet.Left, webMembers...) }
	for _, f := range []fault{
		{"it has crashed", crash, "web: no endpoint in service; Envoys ask for it"},
		{"it has stopped, and a route leads to it", together(stop, routeTo("web")), "web: no endpoint in service"},
		{"it has stopped", stop, ""},
	} {
		t.Run(f.what, func(t *testing.T) {
			p := protectedPool(t) // The login keeps web in the Snapshot.
			f.inject(p)
			p.advance(0)
			p.in.EmptyServices = p.in.EmptyServices.Observe(p.in.Now, new(registry.Snapshot), p.in.Snapshot)
			p.members = slices.DeleteFunc(slices.Clone(p.members), func(m *fleet.Member) bool { return m.Service == "web" })
			p.in.Envoys[0].Services = envoySubscribedTo("", "canary", "gate").Services
			p.advance(time.Hour)
			p.expectOnly(finding.KindEmpty, f.want)
		})
	}
	t.Run("a route has a mistyped name", func(t *testing.T) {
		p := protectedPool(t)
		routeTo("wbe")(p)
		if got := p.expectProblem(0, "").AskedOnly; !slices.Equal(got, []string{"wbe"}) {
			t.Errorf("the unknown services are %q, want wbe", got)
		}
	})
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
