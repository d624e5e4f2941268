package status

import (
	"fmt"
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
	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// claimingFleet feeds the containers of the service backend through a real registry.
type claimingFleet struct {
	t        *testing.T
	registry *registry.Registry
	in       Input
	started  byte // The number of containers so far.
}

func newClaimingFleet(t *testing.T) *claimingFleet {
	return &claimingFleet{t: t, registry: registry.New(registry.Options{}), in: Input{Now: time.Unix(1e9, 0)}}
}

// deploy replaces all containers. Each argument has the routes of a new one, and may end with the word "draining".
func (f *claimingFleet) deploy(containers ...string) {
	var members []*fleet.Member
	evidence := make(map[probe.Key]probe.Evidence)
	for _, routes := range containers {
		f.started++
		m := &fleet.Member{
			ID: uuid.UUID{f.started}, Role: fleet.RoleUpstream, Service: "backend", Liveness: fleet.Alive,
			Endpoint: fleet.Endpoint{
				Addr: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, f.started}), 80), Weight: 1, Health: fleet.Healthy,
				Tags: map[string]string{"container": fmt.Sprint("backend-", f.started)},
			},
		}
		routes, isDraining := strings.CutSuffix(routes, "draining")
		if isDraining {
			m.Endpoint.Health = fleet.Draining
		}
		for text := range strings.FieldsSeq(routes) {
			route, err := fleet.ParseRoute(text)
			if err != nil {
				f.t.Fatal(err)
			}
			m.Routes = append(m.Routes, route)
		}
		members = append(members, m)
		evidence[probe.Key{ID: m.ID, Addr: m.Endpoint.Addr}] = probe.Evidence{Verdict: probe.Good, Probed: true, Responded: true}
	}
	f.in.Snapshot, _ = f.registry.Decide(registry.Input{Now: f.in.Now, Settled: true, Members: members, Evidence: evidence})
}

// problemAfter lets time pass, and returns the text of the problem, or "".
func (f *claimingFleet) problemAfter(d time.Duration) string {
	f.in.Now = f.in.Now.Add(d)
	problems := Evaluate(f.in).Problems
	if i := slices.IndexFunc(problems, func(p client.Finding) bool { return p.Kind == string(finding.KindMixedSites) }); i >= 0 {
		return problems[i].Text
	}
	return ""
}

func TestEndpointsWithNoHostInCommonAreAProblem(t *testing.T) {
	for containers, want := range map[string]string{
		"shop.example|blog.example": "backend-1 (10.0.0.1:80) claims shop.example and container backend-2 (10.0.0.2:80) claims blog",
		"a b|a||b":                  "backend-2 (10.0.0.2:80) claims a and container backend-4",
		"a|a":                       "",
		"a|a b":                     "",
		"a/api|a/app":               "",
		"a b|":                      "",
		"a|b draining":              "",
	} {
		f := newClaimingFleet(t)
		f.deploy(strings.Split(containers, "|")...)
		if got := f.problemAfter(time.Minute); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: the problem is %q, want %q", containers, got, want)
		}
	}
}

func TestMixedSitesMustLastAMinuteAndOutlastADeploy(t *testing.T) {
	f := newClaimingFleet(t)
	for i, step := range []struct {
		containers string
		wait       time.Duration
		want       bool
	}{{"a|b", 59 * time.Second, false}, {"a|b", time.Second, true}, {"a", 0, false}, {"a|b", 59 * time.Second, false}} {
		f.deploy(strings.Split(step.containers, "|")...)
		if got := f.problemAfter(step.wait); (got != "") != step.want {
			t.Errorf("step %d: the problem is %q", i, got)
		}
	}
}

func TestLastingDismissalOfMixedSitesOutlastsADeploy(t *testing.T) {
	f := newClaimingFleet(t)
	f.deploy("a", "b")
	if f.problemAfter(time.Minute) == "" {
		t.Fatal("there is no problem to dismiss")
	}
	f.in.Dismissed, _ = Dismiss([]Report{ReportOf(f.in)}, dismissal.Dismissal{Kind: string(finding.KindMixedSites), Through: dismissal.Forever()})
	f.deploy("a")
	f.problemAfter(24 * time.Hour)
	f.deploy("a", "b")
	if got := f.problemAfter(time.Hour); got != "" {
		t.Errorf("the problem is back: %s", got)
	}
}
