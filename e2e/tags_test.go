package e2e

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

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// A listener of the user's own takes the routes, and chooses a version by the path.
func TestRequestsChooseEndpointsByTheirTags(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds("--subset-keys", "version")
	boot := h.bootstrapWith("--dynamic", "--eds", h.Addresses.XDS)
	boot.static()["listeners"] = []any{h.versionedListener()}
	node, _ := boot["node"].(map[string]any)
	delete(node, "metadata") // asks for a listener
	h.envoyWithBootstrap(h.writeYAML("versions.yaml", boot))
	one, two := h.upstream("--tag", "version=1"), h.upstream("--tag", "version=2")
	h.awaitPathUpstreams(h.Service, "/", one, two)
	h.awaitPathUpstreams(h.Service, "/1", one)
	h.awaitPathUpstreams(h.Service, "/2", two)
	h.awaitPathUpstreams(h.Service, "/3", one, two)
}

// One endpoint is in the Envoys' zone, so that it has half of the requests: a fifth if all shared alike.
func TestHeadersChooseEndpoints(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	keys := []string{"--subset-keys", "version,canary,az,app.name,version+canary+az"} // any two, and these three
	h.eds(append(keys, "--near", "zone")...)
	own := h.upstream("--region", "eu", "--az", "a", "--tag", "version=1")
	one, canary := h.upstream("--region", "eu", "--az", "b", "--tag", "version=1"), h.upstream("--region", "eu", "--az", "b", "--tag", "version=2", "--canary")
	two, named := h.upstream("--region", "eu", "--az", "c", "--tag", "version=2"), h.upstream("--region", "eu", "--az", "c", "--tag", "version=3", "--tag", "app.name=cart")
	chosen := func() {
		t.Helper()
		h.chooses("version=1", own, one)
		h.chooses("version=2", canary, two)
		h.chooses("canary=true", canary)
		h.chooses("canary=false", own, one, two, named)
		h.chooses("az=a", own)
		h.chooses("az=c", two, named)
		h.chooses("app.name=cart", named)
		h.chooses("version=1 az=b", one)
		h.chooses("version=2 canary=false", two)
		h.chooses("version=2 canary=false az=c", two)
		h.chooses("version=4", own, one, canary, two, named)
		const n = 400
		if stays := h.answeredBy("", n)[own.ID]; stays < n*40/100 || stays > n*60/100 {
			t.Errorf("%d of %d requests stay in the zone, want half", stays, n)
		}
	}
	envoyed := h.envoy(envoy.GRPC, append(keys, "--region", "eu", "--zone", "a")...)
	chosen()
	envoyed.Kill()
	// Envoy is a child of the killed process, and can outlive it for a moment.
	h.eventually("Envoy's ports are free", func(context.Context) error {
		return errors.Join(localfleet.CheckFree(h.Addresses.Listener), localfleet.CheckFree(h.Addresses.Admin))
	})
	h.dynamicEnvoy(envoy.DeltaADS, "--region", "eu", "--zone", "a")
	chosen()
}

// chooses waits until exactly these upstreams answer requests that name tags, as "NAME=VALUE NAME=VALUE".
func (h *harness) chooses(tags string, us ...*localfleet.Upstream) {
	h.t.Helper()
	var want []string
	for _, u := range us {
		want = append(want, u.ID)
	}
	slices.Sort(want)
	h.eventually("requests with "+tags, func(context.Context) error {
		if got := slices.Sorted(maps.Keys(h.answeredBy(tags, 30*len(us)))); !slices.Equal(got, want) {
			return fmt.Errorf("answered by %q, want %q", got, want)
		}
		return nil
	})
}

// answeredBy sends n requests that name tags, and counts the answers.
func (h *harness) answeredBy(tags string, n int) map[string]int {
	h.t.Helper()
	answers := make(map[string]int)
	for range n {
		req := mustFunc(http.NewRequestWithContext(h.t.Context(), http.MethodGet, "http://"+h.Addresses.Listener+"/", nil))(h.t)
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
		answers[string(must(h.t, id, err))]++
	}
	return answers
}

func (h *harness) versionedListener() any {
	h.t.Helper()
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
		h.t.Fatal(err)
	}
	return listener
}
