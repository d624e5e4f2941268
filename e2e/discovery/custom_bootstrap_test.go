package discovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// ownBootstrap is the sample of a user's own bootstrap, with the fleet's addresses.
func ownBootstrap(h *harness.Fleet) harness.Bootstrap {
	h.T.Helper()
	return sampleBootstrap(h, "envoy/own.yaml")
}

// sampleBootstrap is a sample file with the fleet's addresses and service.
func sampleBootstrap(h *harness.Fleet, path string) harness.Bootstrap {
	h.T.Helper()
	text := strings.ReplaceAll(string(harness.ReadFile(h.T, path)), "myservice", h.Service)
	for well, here := range map[string]string{
		localfleet.DefaultAddresses().Admin: h.Addresses.Admin, localfleet.DefaultAddresses().Listener: h.Addresses.Listener, localfleet.DefaultAddresses().XDS: h.Addresses.XDS,
	} {
		from, to := strings.Split(well, ":")[1], strings.Split(here, ":")[1]
		if strings.Count(text, "port_value: "+from+"}") != 1 {
			h.T.Fatalf("the sample has port %s not once", from)
		}
		text = strings.Replace(text, "port_value: "+from+"}", "port_value: "+to+"}", 1)
	}
	var boot harness.Bootstrap
	if err := yaml.Unmarshal([]byte(text), &boot); err != nil {
		h.T.Fatal(err)
	}
	return boot
}

// growClusters adds copies of the first cluster until there are n, in addition to the one for the EDS
// servers.
func growClusters(b harness.Bootstrap, n int) {
	clusters, _ := b.Static()["clusters"].([]any)
	for i := 1; i < n; i++ {
		cluster := maps.Clone(b.Cluster(localfleet.Backend))
		cluster["name"] = fmt.Sprintf("cluster-%d", i)
		clusters = append(clusters, cluster)
	}
	b.Static()["clusters"] = clusters
}

// Without ADS, Envoy would open one stream per cluster, and at most 1,024 by default.
func TestAnOwnEnvoyHasTheEndpointsOf1100Clusters(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	u := h.AddUpstream()
	boot := ownBootstrap(h)
	growClusters(boot, 1100)
	proxy := must.Get(h.StartEnvoyWithBootstrap(h.WriteYAML("own.yaml", boot)))(t)
	// Envoy needs seconds of CPU time for this many clusters, which has taken more than a minute on a busy machine.
	ctx := harness.ContextFor(t, 5*harness.Timeout)
	must.NoError(t, proxy.Await(ctx, h.Admin.Ready))
	must.NoError(t, proxy.Await(ctx, func(ctx context.Context) error {
		body, err := localfleet.NewAPI(h.Addresses.Admin).Expect(ctx, http.StatusOK, http.MethodGet, "/clusters", "")
		if n := strings.Count(body, fmt.Sprintf("::127.0.0.1:%d::cx_active", u.Port)); err == nil && n != 1100 {
			err = fmt.Errorf("%d of 1100 clusters have the endpoint", n)
		}
		return err
	}))
}

// An EDS server that hangs, or whose host lost power, does not close its connections.
func TestAnOwnEnvoyNoticesAnEDSServerThatHangs(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	u := h.AddUpstream()
	h.AddEnvoyWithBootstrap(h.WriteYAML("own.yaml", ownBootstrap(h)))
	h.AwaitUpstreams(u)
	must.NoError(t, eds.Signal(syscall.SIGSTOP))
	t.Cleanup(func() { _ = eds.Signal(syscall.SIGCONT) })
	h.Eventually("envoy gives up the connection", func(ctx context.Context) error {
		n, err := h.Admin.UnansweredPings(ctx, "xds_cluster")
		if err == nil && n == 0 {
			err = errors.New("no ping has gone unanswered")
		}
		return err
	})
}
