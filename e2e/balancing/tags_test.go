package balancing

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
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

// A listener of the user's own takes the routes, and chooses a version by the path.
func TestRequestsChooseEndpointsByTheirTags(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS("--subset-keys", "version")
	boot := h.BootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	boot.Static()["listeners"] = []any{versionedListener(h)}
	node, _ := boot["node"].(map[string]any)
	delete(node, "metadata") // asks for a listener
	h.AddEnvoyWithBootstrap(h.WriteYAML("versions.yaml", boot))
	one, two := h.AddUpstream("--tag", "version=1"), h.AddUpstream("--tag", "version=2")
	h.AwaitPathUpstreams(h.Service, "/", one, two)
	h.AwaitPathUpstreams(h.Service, "/1", one)
	h.AwaitPathUpstreams(h.Service, "/2", two)
	h.AwaitPathUpstreams(h.Service, "/3", one, two)
}

// One endpoint is in the Envoys' zone, so that it has half of the requests: a fifth if all shared alike.
func TestHeadersChooseEndpoints(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	keys := []string{"--subset-keys", "version,canary,az,app.name,version+canary+az"} // any two, and these three
	h.AddEDS(append(keys, "--near", "zone")...)
	own := h.AddUpstream("--region", "eu", "--az", "a", "--tag", "version=1")
	one, canary := h.AddUpstream("--region", "eu", "--az", "b", "--tag", "version=1"), h.AddUpstream("--region", "eu", "--az", "b", "--tag", "version=2", "--canary")
	two, named := h.AddUpstream("--region", "eu", "--az", "c", "--tag", "version=2"), h.AddUpstream("--region", "eu", "--az", "c", "--tag", "version=3", "--tag", "app.name=cart")
	chosen := func() {
		t.Helper()
		awaitChosenByTags(h, "version=1", own, one)
		awaitChosenByTags(h, "version=2", canary, two)
		awaitChosenByTags(h, "canary=true", canary)
		awaitChosenByTags(h, "canary=false", own, one, two, named)
		awaitChosenByTags(h, "az=a", own)
		awaitChosenByTags(h, "az=c", two, named)
		awaitChosenByTags(h, "app.name=cart", named)
		awaitChosenByTags(h, "version=1 az=b", one)
		awaitChosenByTags(h, "version=2 canary=false", two)
		awaitChosenByTags(h, "version=2 canary=false az=c", two)
		awaitChosenByTags(h, "version=4", own, one, canary, two, named)
		const n = 400
		if stays := answeredBy(h, "", n)[own.ID]; stays < n*40/100 || stays > n*60/100 {
			t.Errorf("%d of %d requests stay in the zone, want half", stays, n)
		}
	}
	envoyed := h.AddEnvoy(envoy.GRPC, append(keys, "--region", "eu", "--zone", "a")...)
	chosen()
	envoyed.Kill()
	// Envoy is a child of the killed process, and can outlive it for a moment.
	h.Eventually("Envoy's ports are free", func(context.Context) error {
		return errors.Join(localfleet.CheckFree(h.Addresses.Listener), localfleet.CheckFree(h.Addresses.Admin))
	})
	h.AddDynamicEnvoy(envoy.DeltaADS, "--region", "eu", "--zone", "a")
	chosen()
}

// awaitChosenByTags waits until exactly these upstreams answer requests that name tags, as "NAME=VALUE NAME=VALUE".
func awaitChosenByTags(h *harness.Fleet, tags string, us ...*localfleet.Upstream) {
	h.T.Helper()
	var want []string
	for _, u := range us {
		want = append(want, u.ID)
	}
	slices.Sort(want)
	h.Eventually("requests with "+tags, func(context.Context) error {
		if got := slices.Sorted(maps.Keys(answeredBy(h, tags, 30*len(us)))); !slices.Equal(got, want) {
			return fmt.Errorf("answered by %q, want %q", got, want)
		}
		return nil
	})
}

// answeredBy sends n requests that name tags, and counts the answers.
func answeredBy(h *harness.Fleet, tags string, n int) map[string]int {
	h.T.Helper()
	answers := make(map[string]int)
	for range n {
		req := must.Get(http.NewRequestWithContext(h.T.Context(), http.MethodGet, "http://"+h.Addresses.Listener+"/", nil))(h.T)
		req.Host = h.Service
		for tag := range strings.FieldsSeq(tags) {
			name, value, _ := strings.Cut(tag, "=")
			req.Header.Set("x-rollcall-tag-"+name, value)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			answers[err.Error()]++
			continue
		}
		id, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		answers[strings.TrimSuffix(string(must.Get(id, err)(h.T)), "\n")]++
	}
	return answers
}

func versionedListener(h *harness.Fleet) any {
	h.T.Helper()
	host, port, _ := strings.Cut(h.Addresses.Listener, ":")
	var listener any
	text := fmt.Sprintf(`
address: {socket_address: {address: %s, port_value: %s}}
filter_chains:
- filters:
  - name: envoy.filters.network.http_connection_manager
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: own
      rds: {route_config_name: rollcall, config_source: {ads: {}, resource_api_version: V3}}
      http_filters:
      - name: envoy.filters.http.header_to_metadata
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.http.header_to_metadata.v3.Config
          request_rules:
          - header: ":path"
            on_header_present:
              metadata_namespace: envoy.lb
              key: version
              regex_value_rewrite: {pattern: {regex: "/(.*)"}, substitution: "\\1"}
      - name: envoy.filters.http.router
        typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
`, host, port)
	if err := yaml.Unmarshal([]byte(text), &listener); err != nil {
		h.T.Fatal(err)
	}
	return listener
}
