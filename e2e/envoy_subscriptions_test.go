package e2e

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// asksAll is what a bootstrap of users asks for over ADS beside what an EDS server has for them: the endpoints
// of a service that they may not read, routes of a name of their own, and a layer of runtime settings.
const asksAll = `
layered_runtime:
  layers:
  - name: remote
    rtds_layer: {name: remote, rtds_config: {resource_api_version: V3, ads: {}}}
static_resources:
  listeners:
  - name: own
    address: {socket_address: {address: 127.0.0.1, port_value: 0}}
    filter_chains:
    - filters:
      - name: envoy.filters.network.http_connection_manager
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: own
          rds: {route_config_name: local_route, config_source: {resource_api_version: V3, ads: {}}}
          http_filters:
          - name: envoy.filters.http.router
            typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
  clusters:
  - name: own-cart
    type: EDS
    eds_cluster_config: {service_name: cart, eds_config: {resource_api_version: V3, ads: {}}}
`

// asksSecret is the certificate of a cluster over ADS, which can only be denied over delta.
const asksSecret = `
name: tls
typed_config:
  "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
  common_tls_context:
    tls_certificate_sds_secret_configs: [{name: cert, sds_config: {resource_api_version: V3, ads: {}}}]
`

// Envoy waits 15 s for each thing that is not answered, and for routes over delta for good.
func TestEnvoyThatAsksForMoreThanThereIsHasAllThereIs(t *testing.T) {
	t.Parallel()
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			t.Parallel()
			h := newHarness(t)
			policy, may := h.policyOfWeb()
			may("shop")
			server := h.eds("--xds-policy", policy)
			shop, cart := h.upstream("--service", "shop"), h.upstream("--service", "cart")

			bootstrap := h.writeYAML("asks.yaml", h.asking(api))
			h.envoyWithBootstrap(bootstrap)
			const timeouts = "/stats?filter=init_fetch_timeout&usedonly"
			admin := localfleet.NewAPI(h.Addresses.Admin)
			stats := mustFunc(admin.Expect(testContext(t, waitTimeout), http.StatusOK, http.MethodGet, timeouts, ""))(t)
			if strings.TrimSpace(stats) != "" {
				t.Errorf("Envoy became ready only by giving up on a response: %s", stats)
			}
			h.awaitServiceUpstreams("shop", shop)
			h.awaitOutput(5, []string{"Envoy web receives no endpoints of cart: --xds-policy"}, "status")
			h.awaitOutput(0, []string{"no endpoints of cart: --xds-policy"}, "clients")
			h.awaitLogLine(server, "level=WARN", "local_route", "exists=rollcall")

			load := h.loadOn("shop")
			may("shop, cart") // for the stream that stands
			h.clusterHas("own-cart", cart.Port)
			may("shop")
			h.clusterHas("own-cart")
			h.assertNoFailures(load)
		})
	}
}

// asking returns the bootstrap of a dynamic Envoy that asks for all of that.
func (h *harness) asking(api envoy.API) bootstrap {
	h.t.Helper()
	boot := h.bootstrapWith("--dynamic", "--api", string(api), "--eds", h.Addresses.XDS, "--node-id", "web")
	var own bootstrap
	must(h.t, 0, yaml.Unmarshal([]byte(asksAll), &own))
	if api == envoy.DeltaADS {
		var secret any
		must(h.t, 0, yaml.Unmarshal([]byte(asksSecret), &secret))
		own.cluster("own-cart")["transport_socket"] = secret
	}
	clusters, _ := own.static()["clusters"].([]any)
	own.static()["clusters"] = append(clusters, boot.cluster("xds_cluster"))
	boot["static_resources"], boot["layered_runtime"] = own["static_resources"], own["layered_runtime"]
	return boot
}

// clusterHas waits until Envoy has exactly these ports as the endpoints of a cluster.
func (h *harness) clusterHas(cluster string, want ...int) {
	h.t.Helper()
	h.eventually("endpoints of "+cluster, func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, cluster)
		if err == nil && !slices.Equal(ports, want) {
			err = fmt.Errorf("it has %v, want %v", ports, want)
		}
		return err
	})
}

// Its clusters come by CDS of its own, and name ADS as the source of their endpoints.
func TestEnvoyWithoutADSIsToldWhatItsBootstrapNeeds(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	server := h.eds()
	h.upstream("--service", "shop")
	boot := h.bootstrapWith("--dynamic", "--api", string(envoy.ADS), "--eds", h.Addresses.XDS, "--node-id", "web")
	dynamic, _ := boot["dynamic_resources"].(map[string]any)
	ads, _ := dynamic["ads_config"].(map[string]any)
	boot["dynamic_resources"] = map[string]any{"cds_config": map[string]any{"resource_api_version": "V3", "api_config_source": ads}}
	mustFunc(h.StartEnvoyWithBootstrap(h.writeYAML("cds.yaml", boot)))(t)
	h.awaitOutput(0, []string{"needs ads_config"}, "clients")
	h.awaitLogLine(server, "level=WARN", "needs ads_config")
}
