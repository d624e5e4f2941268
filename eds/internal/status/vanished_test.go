package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/finding"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/trial"
)

// The members of web in a pool from newPool. Each shares its machine with a member of cart.
var webMembers = []int{3, 4, 5}

// withoutLabels removes the zones and versions, so that the machines are all that endpoints have in common.
func (p *pool) withoutLabels() *pool {
	for i := range p.members {
		p.updateMember(i, func(m *fleet.Member) { m.Endpoint.Locality, m.Endpoint.Tags = fleet.Locality{}, nil })
	}
	return p
}

// registerOverHTTP turns members into endpoints that their own machine has registered.
func (p *pool) registerOverHTTP(members ...int) {
	for _, i := range members {
		p.updateMember(i, func(m *fleet.Member) {
			m.Probe = fleet.Probe{Kind: fleet.ProbeTCP, OnBehalf: true}
			m.Registered = fleet.Registered{By: m.Endpoint.Addr.Addr().String()}
		})
	}
}

func (p *pool) shutDown(liveness fleet.Liveness, members ...int) {
	for _, i := range members {
		p.updateMember(i, func(m *fleet.Member) {
			m.Liveness, m.Endpoint.Health, m.Since = liveness, fleet.Draining, p.in.Now
		})
	}
}

func (p *pool) crash(i int, health fleet.Health, c *fleet.Crashes) {
	p.updateMember(i, func(m *fleet.Member) { m.Endpoint.Health, m.Crashes, m.Since = health, c, p.in.Now })
}

// loseAgent reports the agent of the first machine as lost.
func (p *pool) loseAgent(change func(*observed.LostAgent)) {
	a := observed.LostAgent{Machine: "web-1", IP: netip.MustParseAddr("10.0.0.1"), Since: p.in.Now}
	if change != nil {
		change(&a)
	}
	p.in.LostAgents = []observed.LostAgent{a}
}

func TestDeadAgentIsTheCauseOfWhatFollows(t *testing.T) {
	p := newPool(t).withoutLabels()
	p.registerOverHTTP(0, 3)
	p.loseAgent(nil)
	p.updateMember(0, func(m *fleet.Member) { m.Liveness = fleet.Dead })
	s := p.expectProblem(time.Minute, "no_agent", "the agent on machine web-1 (10.0.0.1) has not responded for 1m0s",
		"if intended, rollcall dismiss no_agent web-1")
	if len(s.Notes) != 1 || s.Notes[0].Kind != "late" || s.Notes[0].Because != "no_agent web-1" {
		t.Errorf("the missing renewal is not attributed to the agent: %+v", s.Notes)
	}
	p.setVerdict("cart", probe.Dead, 1)
	p.setVerdict("web", probe.Dead, 1)
	p.expectEffects(p.expectProblem(time.Second, "no_agent"), "machine", "part", "part")

	p.in.Dismissed = dismissal.Set{{Kind: "no_agent", Name: "web-1", Through: p.in.Now}}
	p.expectEffects(p.expectProblem(time.Second, "machine"), "part", "part")
}

func TestDeadAgentIsNotTheCauseOfAnUpstreamsDeath(t *testing.T) {
	p := newPool(t)
	p.loseAgent(nil)
	p.setVerdict("web", probe.Dead, 1)
	if s := p.expectProblem(time.Second, "part"); len(s.Problems) != 2 || s.Problems[1].Because != "" {
		t.Errorf("want two separate problems, got %+v", s.Problems)
	}
}

func TestDeadMachineIsTheCauseOfItsDeadAgent(t *testing.T) {
	p := newPool(t).withoutLabels()
	p.registerOverHTTP(0, 3)
	p.setVerdict("cart", probe.Silent, 1)
	p.setVerdict("web", probe.Silent, 1)
	p.loseAgent(func(a *observed.LostAgent) { a.MachineGone = true })
	p.expectEffects(p.expectProblem(time.Second, "machine"), "part", "part", "no_agent")
}

func TestServersThatDisagreeAboutCauseAndEffectGiveOneRoot(t *testing.T) {
	caused := func(f client.Finding, because string) client.Finding { f.Because = because; return f }
	agent, machine := newFinding(finding.KindAgentLost, "", "web-1", "agent"), newFinding(finding.KindMachineDown, "", "web-1", "machine")
	part := caused(newFinding(finding.KindPartialLoss, "web", "", "part"), "no_agent web-1")
	v := MergeReports([]Report{
		reportFrom("a", part, agent, caused(machine, "no_agent web-1")),
		reportFrom("b", machine, caused(agent, "machine web-1")),
	}, nil)
	root := keyOf(&v.Problems[0].Finding)
	if len(v.Problems) != 3 || v.Problems[0].Because != "" || v.Problems[1].Because != root || v.Problems[2].Because != root {
		t.Errorf("the problems are %+v", v.Problems)
	}
}

func TestCrashLoopIsAProblemUntilTheApplicationRecovers(t *testing.T) {
	p := newPool(t)
	p.crash(3, fleet.Unhealthy, &fleet.Crashes{ExitCode: 7, Restarts: 1, Since: now})
	s := p.expectProblem(time.Second, "part")
	if want := "exited with code 7, and rollcall run has restarted it 1 time"; !strings.HasSuffix(s.Notes[0].Text, want) {
		t.Errorf("%q does not end with %q", s.Notes[0].Text, want)
	}
	loop := &fleet.Crashes{ExitCode: 7, Restarts: 3, Since: now}
	p.crash(3, fleet.Unhealthy, loop)
	p.expectEffects(p.expectProblem(time.Second, "crash_loop", "web: 10.0.0.1:81 is in a crash loop", "code 7",
		"restarted it 3 times; 2 of 3 endpoints in service", "rollcall why web 10.0.0.1:81"), "part")
	p.crash(3, fleet.Healthy, loop)
	p.expectProblem(time.Second, "crash_loop")
	p.crash(3, fleet.Healthy, nil)
	p.expectProblem(time.Second, "")
}

// The final report and the member's departure travel separately, so a server may see them in either order.
func TestCrashWithoutARestartIsNotAShutdown(t *testing.T) {
	for name, steps := range map[string][]string{
		"the report comes first":    {"report", "drain", "leave"},
		"the report comes second":   {"drain", "report", "leave"},
		"the report comes last":     {"drain", "leave", "report"},
		"the bad health comes, too": {"unhealthy", "drain", "leave", "report"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t)
			want := ""
			for _, step := range steps {
				switch step {
				case "unhealthy":
					p.crash(3, fleet.Unhealthy, nil)
					want = "part"
				case "report":
					p.crash(3, p.members[3].Endpoint.Health, &fleet.Crashes{ExitCode: 7, Final: true})
					want = "part"
				case "drain":
					p.shutDown(fleet.Alive, 3)
				case "leave":
					if p.shutDown(fleet.Left, 3); p.members[3].Crashes == nil {
						want = ""
					}
				}
				p.expectProblem(time.Millisecond, want)
			}
			s := p.expectProblem(time.Second, "part", "web: 1 of 3 endpoints went down")
			if len(s.Notes) != 1 || !strings.HasSuffix(s.Notes[0].Text, ": its application exited with code 7") {
				t.Errorf("the notes are %+v", s.Notes)
			}
		})
	}
}

func TestServiceThatShutsDownIsANoteUnlessItIsAskedForByName(t *testing.T) {
	for name, liveness := range map[string]fleet.Liveness{
		"it has left": fleet.Left, "it was deregistered over HTTP": fleet.Alive, "it was lost while draining": fleet.Dead,
	} {
		t.Run(name, func(t *testing.T) {
			p := newPool(t)
			p.shutDown(liveness, webMembers...)
			p.expectProblem(time.Second, "empty", "shut down 1s ago",
				"if intended, rollcall retire web")
			p.in.Envoys[0].All = true
			if s := p.expectProblem(time.Second, ""); len(s.Notes) != 1 || s.Notes[0].Kind != "unused" {
				t.Errorf("the notes are %+v", s.Notes)
			}
		})
	}
}

func TestRetiredServiceIsNotReportedUntilItHasRunAgain(t *testing.T) {
	retire := func(p *pool) {
		d, found := Dismiss([]Report{ReportOf(p.in)}, dismissal.Dismissal{Kind: "empty", Service: "web", Through: p.in.Now})
		p.in.Dismissed = d
		if s := p.expectProblem(time.Minute, ""); len(found) != 1 || len(s.Notes) > 0 {
			t.Errorf("retiring dismissed %+v, and left the notes %+v", found, s.Notes)
		}
	}
	p := newPool(t)
	p.shutDown(fleet.Alive, webMembers...)
	p.expectProblem(time.Second, "empty")
	retire(p)
	p.shutDown(fleet.Left, webMembers...)
	p.expectProblem(time.Second, "")

	p = newPool(t)
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	if s := p.expectProblem(time.Second, "empty"); s.Problems[0].Then != "" {
		t.Errorf("after a crash, the status suggests %q", s.Problems[0].Then)
	}
	retire(p)
	p.setVerdict("web", probe.Good, 1, 2, 3)
	p.expectProblem(time.Minute, "")
	p.setVerdict("web", probe.Dead, 1, 2, 3)
	p.expectProblem(time.Second, "empty")
}

// reportAs returns the pool's report as that of a server at the given address.
func (p *pool) reportAs(address string) Report {
	p.in.Server.ID, p.in.GossipAddr = "id-"+address, address
	return ReportOf(p.in)
}

func TestVerdictNamesTheServerThatCannotReachAMachine(t *testing.T) {
	const a, b = "10.0.0.5:7946", "10.0.0.6:7946"
	for name, tt := range map[string]struct {
		verdict  probe.Verdict
		services []string
		kind     string
		after    time.Duration
		other    string // What the other server does: "reaches", "fails" or "is old".
		want     string
	}{
		"its processes answer others": {probe.Contradicted, []string{"cart", "web"}, "machine", time.Second, "reaches",
			"EDS server " + b + " cannot reach machine 10.0.0.1 (2 endpoints, for 1s), but EDS server " + a + " can"},
		"nothing answers": {probe.Silent, []string{"cart", "web"}, "machine", time.Minute, "reaches",
			"EDS server " + b + " cannot reach machine 10.0.0.1 (2 endpoints, for 1m0s), but EDS server " + a + " can"},
		"it has one endpoint": {probe.Contradicted, []string{"web"}, "guard", time.Second, "reaches",
			"that is the view of EDS server " + b + ", but EDS server " + a + " can reach them"},
		"the other server may be about to notice": {probe.Silent, []string{"cart", "web"}, "machine", time.Second, "reaches",
			"machine 10.0.0.1: all 2 endpoints have been down"},
		"no server reaches it": {probe.Silent, []string{"cart", "web"}, "machine", time.Minute, "fails",
			"machine 10.0.0.1: all 2 endpoints have been down"},
		"a firewall blocks all servers": {probe.Contradicted, []string{"cart", "web"}, "machine", time.Second, "fails",
			"EDS servers " + a + ", " + b + " cannot reach machine 10.0.0.1 (2 endpoints, for 1s), but the processes there are alive"},
		"the other server does not say": {probe.Contradicted, []string{"cart", "web"}, "machine", time.Second, "is old",
			"EDS server " + b + " cannot reach machine 10.0.0.1 (2 endpoints, for 1s), but the processes there are alive"},
		"its processes have died": {probe.Dead, []string{"cart", "web"}, "machine", time.Minute, "reaches",
			"machine 10.0.0.1: all 2 endpoints have been down"},
	} {
		t.Run(name, func(t *testing.T) {
			blocked, other := newPool(t).withoutLabels(), newPool(t).withoutLabels()
			for _, service := range tt.services {
				blocked.setVerdict(service, tt.verdict, 1)
			}
			blocked.expectProblem(tt.after, tt.kind)
			if tt.other == "fails" {
				other = blocked
			} else {
				other.expectProblem(tt.after, "")
			}
			reports := []Report{other.reportAs(a), blocked.reportAs(b)}
			if tt.other == "is old" {
				reports[0].Reach = nil
			}
			for range reports {
				if got := MergeReports(reports, nil).Problems[0].Text; !strings.Contains(got, tt.want) {
					t.Errorf("at %s the first problem is %q, want %q", reports[0].GossipAddr, got, tt.want)
				}
				slices.Reverse(reports)
			}
		})
	}
}

func TestEndpointIsDownSinceTheFirstCheckerNoticed(t *testing.T) {
	p := newPool(t)
	p.setVerdict("web", probe.Silent, 1)
	p.expectProblem(2*time.Second, "part")
	p.crash(webMembers[0], fleet.Hanging, nil)
	if s := p.expectProblem(time.Second, "part"); !strings.Contains(s.Notes[0].Text, "has been down for 3s") {
		t.Errorf("the notes are %+v", s.Notes)
	}
}

// join adds a member that starts now, and returns its index.
func (p *pool) join(service, addr string, change func(*fleet.Member)) int {
	m := &fleet.Member{
		ID: uuid.UUID{0xf0, byte(len(p.members))}, Role: fleet.RoleUpstream, Service: service,
		Started: p.in.Now, Since: p.in.Now, Liveness: fleet.Alive, Probe: fleet.Probe{Kind: fleet.ProbeNone, OnBehalf: true},
		Endpoint: fleet.Endpoint{Addr: netip.MustParseAddrPort(addr), Weight: 1, Health: fleet.Unhealthy},
	}
	change(m)
	p.members = append(slices.Clone(p.members), m)
	return len(p.members) - 1
}

func TestDoctorDoesNotChangeTheStatus(t *testing.T) {
	asTrial := func(m *fleet.Member) { m.Endpoint.Tags = trial.Mark(nil) }
	p := newPool(t)
	p.in.Envoys[0].All = true
	p.shutDown(fleet.Left, webMembers[1:]...)
	p.expectProblem(time.Second, "")
	p.setVerdict("web", probe.Dead, 1)
	p.updateMember(webMembers[0], func(m *fleet.Member) { m.Liveness = fleet.Dead })
	const crash = "the last endpoint, 10.0.0.1:81, has been down"
	p.expectProblem(time.Second, "empty", crash)
	doctors := []int{p.join("web", "10.0.0.1:81", asTrial), p.join("web", "10.0.0.1:82", asTrial), p.join("wbe", "10.0.0.1:83", asTrial)}
	p.expectProblem(time.Second, "empty", crash)
	p.shutDown(fleet.Left, doctors...)
	if s := p.expectProblem(time.Second, "empty", crash); s.Services.Known != 2 {
		t.Errorf("%d services are known, want 2", s.Services.Known)
	}

	p.join("web", "10.0.0.1:84", func(m *fleet.Member) { asTrial(m); m.Endpoint.Health = fleet.Healthy })
	p.expectProblem(time.Second, "")
}

func TestNewConsulServiceIsANoteUntilItsFirstPassIsOverdue(t *testing.T) {
	viaConsul := func(m *fleet.Member) { m.Registered.By = "10.0.0.7" }
	start := func() (*pool, int) {
		p := newPool(t)
		p.in.Envoys = append(p.in.Envoys, envoySubscribedTo("edge-2", "ttl"))
		i := p.join("ttl", "10.0.0.7:80", viaConsul)
		if s := p.expectProblem(time.Second, ""); len(s.Notes) != 1 || s.Notes[0].Kind != "unready" {
			t.Errorf("the notes are %+v", s.Notes)
		}
		return p, i
	}
	t.Run("it never passes", func(*testing.T) {
		p, _ := start()
		p.expectProblem(28*time.Second, "")
		p.expectProblem(time.Second, "empty", "its Consul check is critical")
	})
	t.Run("it passes and then fails", func(*testing.T) {
		p, i := start()
		p.crash(i, fleet.Healthy, nil)
		p.expectProblem(time.Second, "")
		p.crash(i, fleet.Unhealthy, nil)
		p.expectProblem(time.Second, "empty")
	})
	t.Run("it follows a shutdown", func(t *testing.T) {
		p := newPool(t)
		p.shutDown(fleet.Left, webMembers...)
		p.join("web", "10.0.0.7:80", viaConsul)
		p.expectProblem(time.Second, "empty")
		p.in.Envoys[0].All = true
		p.expectProblem(time.Second, "")
	})
}
