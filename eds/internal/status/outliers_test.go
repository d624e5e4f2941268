package status

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/probe"
)

// blockedPool returns a pool in which the only Envoy's requests to the given members all fail.
func blockedPool(t *testing.T, members ...int) *pool {
	p := newPool(t)
	p.withoutLabels()
	p.expectProblem(time.Minute, "")
	p.reports, p.in.FailingPaths = make(map[string][]loadstats.Verdict), make(loadstats.FailingPaths)
	for _, i := range members {
		service, addr := p.members[i].Service, p.members[i].Endpoint.Addr
		p.reports[service] = []loadstats.Verdict{{Addr: addr, Fails: true, Corroborated: true}}
		p.in.FailingPaths[service] = map[netip.AddrPort]loadstats.FailingPath{addr: {Nodes: []string{"edge"}}}
	}
	return p
}

func TestMachineThatPassesItsChecksIsNotCalledDown(t *testing.T) {
	s := blockedPool(t, 0, 3).expectProblem(time.Second, "lying",
		"machine 10.0.0.1: all requests from Envoy edge to its 2 endpoints fail even though their health checks pass",
		"5xx responses or cannot connect")
	for _, f := range s.Problems {
		if strings.Contains(f.Text, "firewall") || f.Kind != "lying" {
			t.Errorf("with a single Envoy, a problem is %+v", f)
		}
	}
	if len(s.Problems) != 3 || s.Problems[1].Because != "lying machine 10.0.0.1" {
		t.Errorf("the problems are %+v", s.Problems)
	}

	p := blockedPool(t, 0)
	p.setVerdict("web", probe.Dead, 1)
	if problems := p.expectProblem(time.Second, "lying").Problems; len(problems) != 2 || problems[1].Kind != "part" {
		t.Errorf("with one endpoint that passes its check, the problems are %+v", problems)
	}
}

func TestPathIsBlamedIfAnotherEnvoySucceeds(t *testing.T) {
	p := newPool(t)
	addr := p.members[3].Endpoint.Addr
	p.in.FailingPaths = loadstats.FailingPaths{"web": {addr: {Nodes: []string{"edge"}, OthersSucceed: true}}}
	p.expectProblem(time.Second, "lying", "web: all requests from Envoy edge to 10.0.0.1:81 fail", "other Envoys succeed, so check the network")
}
