package consul

import (
	"encoding/json"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// define makes the endpoints at the given addresses look registered through Consul's API.
func (r *fixture) define(definitions map[string]Definition) {
	r.versions.mu.Lock()
	defer r.versions.mu.Unlock()
	r.versions.describe = func(ep *registry.Endpoint) *Definition {
		if d, known := definitions[ep.Addr.String()]; known {
			return &d
		}
		return nil
	}
}

func decodeList[T any](t *testing.T, r *fixture, path string) (list []T) {
	t.Helper()
	got := r.get(t.Context(), someone, path)
	if err := json.Unmarshal([]byte(got.body), &list); err != nil {
		t.Fatalf("%s: %+v", path, got)
	}
	return list
}

func TestDefinitionIsReturnedAsItWasSent(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		sent := Definition{
			ID:              "web-1",
			Tags:            []string{"prod", "canary", "az=eu-a", "key="},
			Meta:            map[string]string{"secure": "false"},
			TaggedAddresses: map[string]TaggedAddress{"grpc": {"grpc://10.0.0.1:9", 9}},
			PassingWeight:   100_000,
		}
		r.define(map[string]Definition{"10.0.0.1:80": sent})
		svc := registrytest.Service("web", "10.0.0.1:80")
		svc.Endpoints[0].Tags, svc.Endpoints[0].Canary = map[string]string{"prod": "", "secure": "false"}, true
		r.publish(svc)
		s, c := decodeList[healthEntry](t, r, web)[0].Service, decodeList[catalogEntry](t, r, "/v1/catalog/service/web")[0]
		fromCatalog := service{Tags: c.ServiceTags, Meta: c.ServiceMeta, TaggedAddresses: c.ServiceTaggedAddresses, Weights: c.ServiceWeights}
		for _, got := range []service{s, fromCatalog} {
			if !slices.Equal(got.Tags, sent.Tags) || !maps.Equal(got.Meta, sent.Meta) ||
				!maps.Equal(got.TaggedAddresses, sent.TaggedAddresses) || got.Weights != (weights{100_000, 0}) {
				t.Errorf("got %+v, want %+v", got, sent)
			}
		}
		for query, want := range map[string]int{
			"tag=canary": 1, "tag=CANARY": 1, "tag=az=eu-a": 1, "tag=key=": 1, "tag=other": 0,
			"tag=secure=false": 1, "tag=canary=true": 1, "tag=canary&tag=secure=false": 1, // These are rollcall's tags.
		} {
			if got := len(decodeList[healthEntry](t, r, web+query)); got != want {
				t.Errorf("%s matches %d endpoints, want %d", query, got, want)
			}
		}
	})
}

func TestOperatorsChangesShowInADefinition(t *testing.T) {
	d := Definition{Tags: []string{"a", "version=1"}, Meta: map[string]string{}, PassingWeight: 1}
	d.applyOverrides(
		fleet.Endpoint{Weight: 1, Tags: map[string]string{"a": "", "version": "1"}},
		fleet.Endpoint{Weight: 7, Tags: map[string]string{"a": "", "version": "2"}})
	if !slices.Equal(d.Tags, []string{"a", "version=2"}) || d.Meta["version"] != "2" || d.PassingWeight != 7 {
		t.Errorf("got %+v", d)
	}
}

func TestWarningWakesReadersAndIsLeftOutOfPassing(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		publish := func(status string) {
			r.define(map[string]Definition{"10.0.0.1:80": {ID: "web-1", Checks: []CheckResult{{ID: "ttl", Status: status}}}})
			r.publish(registrytest.Service("web", "10.0.0.1:80"))
		}
		publish(passing)
		blocked := r.begin(t.Context(), someone, withIndex(web+"passing&", r.get(t.Context(), someone, web).index))
		publish(warning)
		if got := <-blocked; got.body != "[]\n" || got.after != 0 {
			t.Errorf("the blocking query got %+v, want an empty list at once", got)
		}
		for _, path := range []string{"/v1/health/state/warning", "/v1/health/checks/web", "/v1/health/node/10.0.0.1"} {
			if got := decodeList[check](t, r, path); len(got) != 1 || got[0].CheckID != "ttl" || got[0].Status != warning {
				t.Errorf("%s: %+v", path, got)
			}
		}
		if got := decodeList[catalogEntry](t, r, "/v1/catalog/service/web"); len(got) != 1 {
			t.Errorf("the catalog has %+v, want the endpoint", got)
		}
	})
}

func TestWorstCheckAgreesWithTheRegistrysDecision(t *testing.T) {
	for _, served := range []bool{true, false} {
		for _, status := range []string{passing, warning, critical} {
			in := instance{&registry.Endpoint{Served: served}, &Definition{Checks: []CheckResult{{ID: "service:a", Status: status}}}}
			checks := in.checks("a")
			if hasCritical := slices.ContainsFunc(checks, func(c CheckResult) bool { return c.Status == critical }); hasCritical == served {
				t.Errorf("served is %t and the application's check is %s, but the checks are %+v", served, status, checks)
			}
		}
	}
}

func TestNodesDatacentersAndPeersAreListed(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		r.publish(registrytest.Service("users", "10.0.0.2:81"), registrytest.Service("web", "10.0.0.1:80", "10.0.0.2:80"))
		if got := decodeList[node](t, r, "/v1/catalog/nodes"); len(got) != 2 || got[1].Node != "10.0.0.2" {
			t.Errorf("the nodes are %+v", got)
		}
		for last, want := range []int{0, 1, 2} {
			name := netip.AddrFrom4([4]byte{10, 0, 0, byte(last)}).String()
			if got := decodeList[check](t, r, "/v1/health/node/"+name); len(got) != want {
				t.Errorf("node %s has the checks %+v, want %d", name, got, want)
			}
		}
		for path, want := range map[string]string{"/v1/catalog/datacenters": "rollcall", "/v1/status/peers": "10.0.0.9:8080"} {
			if got := decodeList[string](t, r, path); !slices.Equal(got, []string{want}) {
				t.Errorf("%s: %q", path, got)
			}
		}
	})
}

func TestOtherRoutesSayThatTheyAreUnsupported(t *testing.T) {
	inBubble(t, 0, func(t *testing.T, r *fixture) {
		for _, path := range []string{"/v1/catalog/connect/web", "/v1/health/ingress/web", "/v1/acl/tokens"} {
			if got := r.get(t.Context(), someone, path); got.status != 400 || !strings.Contains(got.body, "not supported") {
				t.Errorf("%s: %+v", path, got)
			}
		}
	})
}
