package e2e

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Envoy ignores a cluster of CDS that has the name of a static one: requests for such a service would reach what
// the static one leads to.
func TestNoServiceHasTheNameOfAReservedStaticCluster(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds("--reserved-names", "collector,other")
	boot := h.bootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	collector := boot.cluster("xds_cluster")
	clusters, _ := boot.static()["clusters"].([]any)
	boot = h.bootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	collector["name"] = "collector"
	boot.static()["clusters"] = append(clusters, boot.cluster("xds_cluster"))
	h.envoyWithBootstrap(h.writeYAML("static.yaml", boot))
	refused, shop := h.upstream("--service", "collector"), h.upstream("--service", "shop")
	h.awaitServiceUpstreams("shop", shop)
	h.awaitLogLine(server, "member refused", "collector", "--reserved-names")
	h.awaitLogLine(refused.Process, "--reserved-names")
	h.awaitServiceStatus("collector", http.StatusNotFound, "")
	for _, answer := range []string{
		h.request(http.StatusBadRequest, http.MethodPost, "/edsservice/collector", localfleet.HostList(shop.Port)),
		h.request(http.StatusBadRequest, http.MethodPut, "/routes/shop.example.org?ahead=true", `{"service":"other"}`),
	} {
		if !strings.Contains(answer, "--reserved-names") {
			t.Errorf("the answer is %s", answer)
		}
	}
}

// Envoy compares the addresses in certificates as text.
func TestEnvoyConnectsWithTLSToAnAddressInALongForm(t *testing.T) {
	t.Parallel()
	l := newSecuredFleet(t)
	l.issue("eds", certs.Leaf{Name: "first", Hosts: []string{"127.0.0.1", "::1"}})
	l.Addresses.XDS = strings.Replace(l.Addresses.XDS, "127.0.0.1", "[0:0:0:0:0:0:0:1]", 1)
	l.start(envoy.GRPC)
	l.awaitUpstreams(l.upstream())
}

// Envoy makes all clusters before it reads the endpoints of the first one. It has 16 s for that, and no other
// test beside it.
func TestEnvoyStartsWith1000ServicesWithoutATimeout(t *testing.T) {
	h := newHarness(t)
	h.eds()
	const n = 1000
	services := make(map[string]any)
	for i := range n {
		services[fmt.Sprintf("s%d", i)] = map[string]any{"pin": map[string]any{"hosts": []string{"127.0.0.1:1"}}}
	}
	h.rollcall("apply", "--yes", "-f", h.writeYAML("fleet.yaml", map[string]any{"services": services}))
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		p := h.dynamicEnvoy(api)
		h.eventually("each cluster has its endpoint", func(ctx context.Context) error {
			body, err := localfleet.NewAPI(h.Addresses.Admin).Expect(ctx, http.StatusOK, http.MethodGet, "/clusters", "")
			if have := strings.Count(body, "::127.0.0.1:1::cx_active"); err == nil && have != n {
				err = fmt.Errorf("%d of %d clusters have it", have, n)
			}
			return err
		})
		if times := strings.Count(p.Log(), "initial fetch timed out"); times > 0 {
			t.Errorf("over %s Envoy logs %d fetch time-outs", api, times)
		}
		p.Kill()
	}
}
