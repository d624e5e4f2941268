package api

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
)

func TestPrometheusGetsEachEndpointWithItsLabels(t *testing.T) {
	r := newRig(t)
	s := registrytest.Service("web", "10.0.0.1:80", "[fd00::1]:80")
	s.Endpoints[0].Tags = map[string]string{"a-b": "1", "a.b": "2", "größe": "3"}
	s.Endpoints[1].Served, s.Endpoints[1].State = false, registry.StateDead
	s.Departed, s.Endpoints = s.Endpoints[1:], s.Endpoints[:1]
	r.registry.stale = registrytest.Settled(s)
	got := r.must(http.StatusOK, "GET", "/prometheus/sd", "")
	if kind := got.header.Get("Content-Type"); kind != "application/json" { // Prometheus rejects any other type.
		t.Errorf("the content type is %q, want application/json", kind)
	}
	for _, want := range []string{
		`"targets":["10.0.0.1:80"]`, `"targets":["[fd00::1]:80"]`, `"__meta_rollcall_service":"web"`, `"__meta_rollcall_served":"false","__meta_rollcall_service":"web","__meta_rollcall_source":"gossip","__meta_rollcall_state":"dead"`,
		`"__meta_rollcall_tag_a_b":"1"`, `"__meta_rollcall_tag_gr__e":"3"`, `"__meta_rollcall_weight":"1"`,
	} {
		if !strings.Contains(got.body, want) {
			t.Errorf("no %s in %s", want, got.body)
		}
	}
}

// Prometheus drops all targets for an empty list, and for null.
func TestPrometheusDiscoveryReturns503UntilGossipHasSettled(t *testing.T) {
	r := newRig(t)
	r.registry.stale = registrytest.Unsettled()
	r.must(http.StatusServiceUnavailable, "GET", "/prometheus/sd", "")
	r.registry.stale = registrytest.Settled()
	if got := r.must(http.StatusOK, "GET", "/prometheus/sd", ""); strings.TrimSpace(got.body) != "[]" {
		t.Errorf("the targets of an empty fleet are %q, want []", got.body)
	}
}

// An endpoint that is in a manual list, too, would be scraped twice, with different labels.
func TestPrometheusGetsEachAddressOnce(t *testing.T) {
	r := newRigWithThreeEndpoints(t)
	r.must(http.StatusCreated, "POST", "/edsservice/myservice", `{"hosts":[{"ip_address":"127.0.0.1","port":8081}]}`)
	if got := r.must(http.StatusOK, "GET", "/prometheus/sd", "").body; strings.Count(got, `"127.0.0.1:8081"`) != 1 || !strings.Contains(got, `"manual"`) {
		t.Errorf("the targets are %s, want 127.0.0.1:8081 once, from the manual list", got)
	}
}
