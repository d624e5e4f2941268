package discovery

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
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
func TestSubscribingToUnservedResourcesDoesNotBlockTheOthers(t *testing.T) {
	harness.Parallel(t)
	for _, api := range []envoy.API{envoy.ADS, envoy.DeltaADS} {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			policy, may := h.PolicyOfWeb()
			may("shop")
			server := h.AddEDS("--xds-policy", policy)
			shop, cart := h.AddUpstream("--service", "shop"), h.AddUpstream("--service", "cart")

			bootstrap := h.WriteYAML("asks.yaml", bootstrapAskingFor(h, api))
			h.AddEnvoyWithBootstrap(bootstrap)
			const timeouts = "/stats?filter=init_fetch_timeout&usedonly"
			admin := localfleet.NewAPI(h.Addresses.Admin)
			stats := must.Get(admin.Expect(harness.Context(t), http.StatusOK, http.MethodGet, timeouts, ""))(t)
			if strings.TrimSpace(stats) != "" {
				t.Errorf("Envoy became ready only by giving up on a response: %s", stats)
			}
			h.AwaitServiceUpstreams("shop", shop)
			h.AwaitOutput(5, []string{"Envoy web receives no endpoints of cart: --xds-policy"}, "status")
			h.AwaitOutput(0, []string{"no endpoints of cart: --xds-policy"}, "clients")
			h.AwaitLogLine(server, "level=WARN", "local_route", "exists=rollcall")

			load := h.StartLoadOn("shop")
			may("shop, cart") // for the stream that stands
			clusterHas(h, "own-cart", cart.Port)
			may("shop")
			clusterHas(h, "own-cart")
			h.AssertNoFailures(load)
		})
	}
}

// bootstrapAskingFor returns the bootstrap of a dynamic Envoy that asks for all of that.
func bootstrapAskingFor(h *harness.Fleet, api envoy.API) harness.Bootstrap {
	h.T.Helper()
	boot := h.BootstrapWith("--dynamic", "--api", string(api), "--eds", h.Addresses.XDS, "--node-id", "web")
	var own harness.Bootstrap
	must.NoError(h.T, yaml.Unmarshal([]byte(asksAll), &own))
	if api == envoy.DeltaADS {
		var secret any
		must.NoError(h.T, yaml.Unmarshal([]byte(asksSecret), &secret))
		own.Cluster("own-cart")["transport_socket"] = secret
	}
	clusters, _ := own.Static()["clusters"].([]any)
	own.Static()["clusters"] = append(clusters, boot.Cluster("xds_cluster"))
	boot["static_resources"], boot["layered_runtime"] = own["static_resources"], own["layered_runtime"]
	return boot
}

// clusterHas waits until Envoy has exactly these ports as the endpoints of a cluster.
func clusterHas(h *harness.Fleet, cluster string, want ...int) {
	h.T.Helper()
	h.Eventually("endpoints of "+cluster, func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, cluster)
		if err == nil && !slices.Equal(ports, want) {
			err = fmt.Errorf("it has %v, want %v", ports, want)
		}
		return err
	})
}

// Its clusters come by CDS of its own, and name ADS as the source of their endpoints.
func TestEnvoyWithoutADSIsToldWhatItsBootstrapNeeds(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	server := h.AddEDS()
	h.AddUpstream("--service", "shop")
	boot := h.BootstrapWith("--dynamic", "--api", string(envoy.ADS), "--eds", h.Addresses.XDS, "--node-id", "web")
	dynamic, _ := boot["dynamic_resources"].(map[string]any)
	ads, _ := dynamic["ads_config"].(map[string]any)
	boot["dynamic_resources"] = map[string]any{"cds_config": map[string]any{"resource_api_version": "V3", "api_config_source": ads}}
	must.Get(h.StartEnvoyWithBootstrap(h.WriteYAML("cds.yaml", boot)))(t)
	h.AwaitOutput(0, []string{"needs ads_config"}, "clients")
	h.AwaitLogLine(server, "level=WARN", "needs ads_config")
}
