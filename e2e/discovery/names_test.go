package discovery

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/certs"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// Envoy ignores a cluster of CDS that has the name of a static one: requests for such a service would reach what
// the static one leads to.
func TestNoServiceHasTheNameOfAReservedStaticCluster(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS("--reserved-names", "collector,other")
	boot := h.BootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	collector := boot.Cluster("xds_cluster")
	clusters, _ := boot.Static()["clusters"].([]any)
	boot = h.BootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	collector["name"] = "collector"
	boot.Static()["clusters"] = append(clusters, boot.Cluster("xds_cluster"))
	h.AddEnvoyWithBootstrap(h.WriteYAML("static.yaml", boot))
	refused, shop := h.AddUpstream("--service", "collector"), h.AddUpstream("--service", "shop")
	h.AwaitServiceUpstreams("shop", shop)
	h.AwaitLogLine(server, "member refused", "collector", "--reserved-names")
	h.AwaitLogLine(refused.Process, "--reserved-names")
	h.AwaitServiceResponse("collector", http.StatusNotFound, "")
	for _, answer := range []string{
		h.Request(http.StatusBadRequest, http.MethodPost, "/edsservice/collector", localfleet.HostList(shop.Port)),
		h.Request(http.StatusBadRequest, http.MethodPut, "/routes/shop.example.org?ahead=true", `{"service":"other"}`),
	} {
		if !strings.Contains(answer, "--reserved-names") {
			t.Errorf("the answer is %s", answer)
		}
	}
}

// Envoy compares the addresses in certificates as text.
func TestEnvoyConnectsWithTLSToAnAddressInALongForm(t *testing.T) {
	harness.Parallel(t)
	l := harness.NewSecured(t)
	l.Issue("eds", certs.Leaf{Name: "first", Hosts: []string{"127.0.0.1", "::1"}})
	l.Addresses.XDS = strings.Replace(l.Addresses.XDS, "127.0.0.1", "[0:0:0:0:0:0:0:1]", 1)
	l.Start(envoy.GRPC)
	l.AwaitUpstreams(l.AddUpstream())
}

// Envoy makes all clusters before it reads the endpoints of the first one. It has 16 s for that, and no other
// test beside it.
func TestEnvoyStartsWith1000ServicesWithoutATimeout(t *testing.T) {
	harness.Alone(t)
	h := harness.New(t)
	h.AddEDS()
	const n = 1000
	services := make(map[string]any)
	for i := range n {
		services[fmt.Sprintf("s%d", i)] = map[string]any{"pin": map[string]any{"hosts": []string{"127.0.0.1:1"}}}
	}
	h.Rollcall("apply", "--yes", "-f", h.WriteYAML("fleet.yaml", map[string]any{"services": services}))
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		p := h.AddDynamicEnvoy(api)
		h.Eventually("each cluster has its endpoint", func(ctx context.Context) error {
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
