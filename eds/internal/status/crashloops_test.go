package status

import (
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/dismissal"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
	"github.com/rollcall-fleet/rollcall/eds/internal/reports/observed"
	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/agentproto"
)

// loopContainer makes the first member of web a container that is in a crash loop.
func (p *pool) loopContainer(exitCode int, outOfMemory bool) {
	p.updateMember(webMembers[0], func(m *fleet.Member) {
		m.Endpoint.Tags = map[string]string{agentproto.TagMachine: "web-1", agentproto.TagContainer: "app"}
	})
	p.in.Agents = []observed.AgentReport{{
		Name: "web-1",
		CrashLoops: []agentproto.CrashLoop{
			{Container: "app", Service: "web", Restarts: 4, ExitCode: exitCode, OutOfMemory: outOfMemory, Since: p.in.Now},
		}}}
}

func TestContainersCrashLoopIsAProblemWhileItIsUpUnlessDismissed(t *testing.T) {
	p := newPool(t).withoutLabels()
	p.loopContainer(7, false)
	p.expectProblem(time.Second, "crash_loop",
		"web: container app on machine web-1 is in a crash loop: it exited with code 7, and has been restarted 4 times")
	p.loopContainer(137, true)
	p.expectProblem(time.Second, "crash_loop", "it ran out of memory and exited with code 137")
	p.loopContainer(137, false)
	p.expectProblem(time.Second, "crash_loop", "code 137 (SIGKILL, possibly for lack of memory)")
	p.in.Dismissed = dismissal.Set{{Kind: "crash_loop", Service: "web", Name: "web-1/app", Through: p.in.Now}}
	p.expectProblem(time.Second, "")
}

func TestContainersCrashLoopExplainsOnlyTheLossOfItsOwnEndpoint(t *testing.T) {
	p := newPool(t).withoutLabels()
	p.loopContainer(7, false)
	p.setVerdict("web", probe.Dead, 1)
	p.expectEffects(p.expectProblem(time.Second, "crash_loop"), "part")
	p.setVerdict("web", probe.Dead, 2)
	if s := p.expectProblem(time.Second, "crash_loop"); len(s.Problems) != 2 || s.Problems[1].Because != "" {
		t.Errorf("want two separate problems, got %+v", s.Problems)
	}
}

func TestContainersCrashLoopSuggestsTheHistoryOnlyOfAKnownService(t *testing.T) {
	for service, want := range map[string]string{"web": "rollcall history web", "never-registered": ""} {
		p := newPool(t).withoutLabels()
		p.loopContainer(7, false)
		p.in.Agents[0].CrashLoops[0].Service = service
		if s := p.expectProblem(time.Second, "crash_loop"); len(s.Problems) != 1 || s.Problems[0].Command != want {
			t.Errorf("%s: want the command %q, got %+v", service, want, s.Problems)
		}
	}
}
