package api

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/override"
	"github.com/rollcall-fleet/rollcall/fleet"
)

const serviceSplitPath = "/edsservice/myservice/split"

// newRigWithVersions returns a rig in which "myservice" has three endpoints. The last has version 1.
func newRigWithVersions(t testing.TB) *rig {
	r := newRigWithThreeEndpoints(t)
	r.registry.members[2].Endpoint.Tags = map[string]string{"version": "1"}
	return r
}

func TestTrafficSplitCanBePreviewedSetAndRevoked(t *testing.T) {
	r := newRigWithVersions(t)
	const halves = `{"tag":"version","shares":{"1":50},"rest":50}`
	const groups = `"groups":[{"name":"version=1","share":50,"reached":50,"served":1},{"name":"the rest","share":50,"reached":50,"served":2}]`
	if got := r.must(200, "PUT", serviceSplitPath+"?dry_run=true", halves).body; !strings.Contains(got, `"split":{`+groups) {
		t.Errorf("the dry run returns %s, want two groups with equal shares", got)
	}
	got := r.must(200, "PUT", serviceSplitPath+"?reason=canary&wait=acked", halves)
	if !strings.Contains(got.body, groups) || !strings.Contains(got.body, `"reason":"canary"`) || !strings.Contains(got.body, `"acked":true`) {
		t.Errorf("the response is %s, want both groups, the reason and an acknowledgement", got.body)
	}
	if q := r.ackQueries[0]; len(q.Served) != 3 || len(q.NotServed) != 0 || len(q.Overrides) != 1 {
		t.Errorf("the write waits for %+v, want 3 served endpoints and 1 override", q)
	}
	r.mustMergePatch(412, "PUT", serviceSplitPath, halves, "Content-Type", "application/json", "If-Match", `"auto"`)
	r.mustMergePatch(200, "PUT", serviceSplitPath, `{"tag":"version","shares":{"1":100}}`, "Content-Type", "application/json", "If-Match", got.header.Get("ETag"))
	if got := r.must(200, "GET", "/why/myservice/127.0.0.1:8081", "").body; !strings.Contains(got, `"cause":"the rest gets no requests, as set by 127.0.0.1"`) {
		t.Errorf("for an endpoint in no group, /why returns %s, want the split as the cause", got)
	}
	r.must(409, "PUT", serviceSplitPath+"?keep=1", `{"tag":"version","shares":{"3":100}}`)
	r.must(204, "DELETE", serviceSplitPath, "")
	if got := r.must(200, "GET", "/edsservice/myservice", "").body; strings.Contains(got, "split") {
		t.Errorf("after DELETE the service is %s, want no split", got)
	}
}

func TestTrafficSplitIsRejectedIfEndpointWeightsCannotExpressItsPercentages(t *testing.T) {
	r := newRigWithVersions(t)
	for i := range 300 {
		m := upstream()
		m.ID[0], m.ID[1], m.ID[2] = 0xf0, byte(i>>8), byte(i)
		m.Endpoint.Addr = netip.AddrPortFrom(m.Endpoint.Addr.Addr(), uint16(9000+i))
		r.registry.members = append(r.registry.members, m)
	}
	fleet.SortMembers(r.registry.members)
	got := r.must(409, "PUT", serviceSplitPath, `{"tag":"version","shares":{"1":99.99},"rest":0.01}`).body
	if !strings.Contains(got, "the rest would get ") || !strings.Contains(got, ", not 0.01 %: weights go from 1 to 65535") {
		t.Error(got)
	}
	if _, ok := r.store.Get(override.Key{Service: "myservice", Endpoint: override.SplitKey}.ID()); ok {
		t.Error("the rejected split was stored")
	}
}

func TestManualChangeToATrafficRampIsVisibleImmediately(t *testing.T) {
	r, waited := newRigWithVersions(t), 0
	r.must(200, "PUT", serviceSplitPath, `{"tag":"version","shares":{"1":100},"rest":0,"ramp":[{"share":5,"for":"1h"},{"share":25,"for":"1h"},{"share":100}]}`)
	r.registry.waited = func() { waited++ }
	for _, to := range []struct{ order, state, share string }{
		{"go", "running", `"name":"version=1","share":25`}, {"pause", "paused", `"name":"version=1","share":25`}, {"go", "done", `"name":"version=1","share":100`}, {"back", "back", `"name":"version=1","share":0`},
	} {
		if got := r.must(200, "PATCH", serviceSplitPath, `{"ramp":"`+to.order+`"}`).body; !strings.Contains(got, `"state":"`+to.state) || waited == 0 {
			t.Errorf("after %s the response is %s, want the new state after a wait for the registry", to.order, got)
		}
		if got := r.must(200, "GET", "/edsservice/myservice", "").body; !strings.Contains(got, to.share) {
			t.Errorf("after %s the service is %s, want the new share", to.order, got)
		}
		waited = 0
	}
	r.must(409, "PATCH", serviceSplitPath, `{"ramp":"go"}`)
}

func TestKeepGroupsRejectsOnlyAWriteThatMakesASplitFailMoreRequests(t *testing.T) {
	const stable = "/edsservice/myservice/hosts/127.0.0.1:8082"
	keepGroups := []string{fleet.KeepGroupsHeader, "true"}
	r := newCanaryRig(t)
	r.must(200, "PUT", serviceSplitPath, `{"tag":"version","shares":{"v2":10},"rest":90}`)
	r.must(409, "PATCH", stable, drainPatch, keepGroups...)
	r.must(409, "PATCH", "/hosts?tag=version=v1", drainPatch, keepGroups...)
	r.must(409, "PUT", serviceSplitPath, `{"tag":"version","shares":{"v3":60},"rest":40}`, keepGroups...)
	r.mustAs("ci", 409, "PUT", "/declared/ci", `{"services":{"myservice":{"hosts":{"127.0.0.1:8082":{"state":"drain"}}}}}`, keepGroups...)
	r.must(400, "PATCH", stable, drainPatch, fleet.KeepGroupsHeader, "maybe")

	// The stable group takes over from a canary.
	r.must(200, "PATCH", canaryHost+"?dry_run=true", drainPatch, keepGroups...)
	// This is what a client sends once the operator has confirmed the failures.
	r.must(200, "PATCH", stable+"?keep=1", drainPatch)
	// An outage that exists already blocks no other change.
	r.must(200, "PATCH", canaryHost, `{"load_balancing_weight":5}`, keepGroups...)
}
