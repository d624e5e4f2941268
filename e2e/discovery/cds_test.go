package discovery

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// warmWithin is how long a cluster that CDS changed may wait for its endpoints. Envoy
// gives up after 15 s, its initial_fetch_timeout.
const warmWithin = 10 * time.Second

// A control plane of the user changes clusters while rollcall serves their endpoints. Envoy then
// sends another request, except over delta ADS: there Envoy 1.40.0 takes the endpoints from its own
// cache after initial_fetch_timeout.
func TestClustersThatCDSChangesWarmAtOnce(t *testing.T) {
	harness.Parallel(t)
	for _, api := range envoy.APIs() {
		t.Run(string(api), func(t *testing.T) {
			harness.Parallel(t)
			h := harness.New(t)
			h.AddEDS()
			u := h.AddUpstream()
			cds := startCDS(h, api)
			cds.serve("first", 1)
			h.AddEnvoyWithBootstrap(cds.bootstrap())

			cds.serve("first", 2)
			awaitWarmed(h, "a cluster that CDS updated", u, "first", 2)
			cds.serve("first", 2, "second", 1)
			awaitWarmed(h, "a second cluster of the service", u, "second", 1)
			cds.serve("second", 1)
			cds.serve("second", 1, "first", 3)
			awaitWarmed(h, "a cluster that was removed and added again", u, "first", 3)
			cds.serve("second", 2)
			awaitWarmed(h, "one removed and one updated at once", u, "second", 2)
			cds.serve()
			cds.serve("first", 4)
			awaitWarmed(h, "the only cluster of the service, removed and added again", u, "first", 4)
		})
	}
}

// cds is a cluster discovery service in a file.
type cds struct {
	h       *harness.Fleet
	boot    harness.Bootstrap
	cluster map[string]any // from which all clusters are made
	file    string
}

func startCDS(h *harness.Fleet, api envoy.API) cds {
	h.T.Helper()
	boot := h.Bootstrap(api)
	cluster := boot.Cluster(localfleet.Backend)
	if api == envoy.DeltaADS {
		eds, _ := cluster["eds_cluster_config"].(map[string]any)["eds_config"].(map[string]any)
		eds["initial_fetch_timeout"] = "1s"
	}
	return cds{h, boot, cluster, filepath.Join(h.Dir, "cds.yaml")}
}

// serve sets the clusters, each with a name and a connect timeout in seconds. The timeout shows which
// version of a cluster Envoy uses.
func (c cds) serve(nameAndTimeout ...any) {
	c.h.T.Helper()
	var clusters []any
	for i := 0; i < len(nameAndTimeout); i += 2 {
		cluster := maps.Clone(c.cluster)
		cluster["@type"] = "type.googleapis.com/envoy.config.cluster.v3.Cluster"
		cluster["name"], cluster["connect_timeout"] = nameAndTimeout[i], fmt.Sprintf("%ds", nameAndTimeout[i+1])
		clusters = append(clusters, cluster)
	}
	next := c.h.WriteYAML("cds.next.yaml", map[string]any{"version_info": fmt.Sprint(nameAndTimeout...), "resources": clusters})
	if err := os.Rename(next, c.file); err != nil { // Envoy notices a rename
		c.h.T.Fatal(err)
	}
}

// bootstrap writes a bootstrap that gets its clusters from c.
func (c cds) bootstrap() string {
	c.h.T.Helper()
	dynamic, _ := c.boot["dynamic_resources"].(map[string]any)
	if dynamic == nil {
		dynamic = make(map[string]any)
	}
	dynamic["cds_config"] = map[string]any{"resource_api_version": "V3", "path_config_source": map[string]any{"path": c.file}}
	c.boot["dynamic_resources"] = dynamic
	c.boot["static_resources"] = map[string]any{"clusters": []any{c.boot.Cluster("xds_cluster")}}
	return c.h.WriteYAML("cds-bootstrap.yaml", c.boot)
}

// awaitWarmed waits until Envoy uses the latest version of a cluster, with u as its endpoint.
func awaitWarmed(h *harness.Fleet, what string, u *localfleet.Upstream, cluster string, timeout int) {
	h.T.Helper()
	began := time.Now()
	h.Eventually(what, func(ctx context.Context) error {
		ports, err := h.Admin.HostPorts(ctx, cluster)
		if err != nil || len(ports) != 1 || ports[0] != u.Port {
			return fmt.Errorf("cluster %s has ports %v: %w", cluster, ports, err)
		}
		dump, err := localfleet.NewAPI(h.Addresses.Admin).Expect(ctx, 200, "GET", "/config_dump?resource=dynamic_active_clusters", "")
		if err != nil {
			return err
		}
		var got struct {
			Configs []struct {
				Cluster struct {
					Name           string `json:"name"`
					ConnectTimeout string `json:"connect_timeout"`
				} `json:"cluster"`
			} `json:"configs"`
		}
		if err := json.Unmarshal([]byte(dump), &got); err != nil {
			return err
		}
		for _, c := range got.Configs {
			if c.Cluster.Name == cluster && c.Cluster.ConnectTimeout == fmt.Sprintf("%ds", timeout) {
				return nil
			}
		}
		return fmt.Errorf("cluster %s is not active as CDS says: %+v", cluster, got.Configs)
	})
	took := time.Since(began)
	h.T.Logf("%s was warm after %s", what, took.Round(time.Millisecond))
	if took > warmWithin {
		h.T.Errorf("%s was warm after %s, want %s at most", what, took, warmWithin)
	}
}
