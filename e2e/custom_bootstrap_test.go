package e2e

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// own is the sample of a user's own bootstrap, with the fleet's addresses.
func (h *harness) own() bootstrap {
	h.t.Helper()
	text := string(mustFunc(os.ReadFile("../envoy/own.yaml"))(h.t))
	for well, here := range map[string]string{
		localfleet.DefaultAddresses().Admin: h.Addresses.Admin, localfleet.DefaultAddresses().Listener: h.Addresses.Listener, localfleet.DefaultAddresses().XDS: h.Addresses.XDS,
	} {
		from, to := strings.Split(well, ":")[1], strings.Split(here, ":")[1]
		if strings.Count(text, "port_value: "+from+"}") != 1 {
			h.t.Fatalf("the sample has port %s not once", from)
		}
		text = strings.Replace(text, "port_value: "+from+"}", "port_value: "+to+"}", 1)
	}
	var boot bootstrap
	if err := yaml.Unmarshal([]byte(text), &boot); err != nil {
		h.t.Fatal(err)
	}
	boot.cluster(localfleet.Backend)["eds_cluster_config"].(map[string]any)["service_name"] = h.Service
	return boot
}

// grow adds copies of the first cluster until there are n, in addition to the one for the EDS
// servers.
func (b bootstrap) grow(n int) {
	clusters, _ := b.static()["clusters"].([]any)
	for i := 1; i < n; i++ {
		cluster := maps.Clone(b.cluster(localfleet.Backend))
		cluster["name"] = fmt.Sprintf("cluster-%d", i)
		clusters = append(clusters, cluster)
	}
	b.static()["clusters"] = clusters
}

// Envoy opens one stream per cluster, and at most 1,024 by default.
func TestAnOwnEnvoyHasTheEndpointsOf1100Clusters(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.eds()
	u := h.upstream()
	boot := h.own()
	boot.grow(1100)
	proxy := mustFunc(h.StartEnvoyWithBootstrap(h.writeYAML("own.yaml", boot)))(t)
	// Envoy needs seconds of CPU time for this many clusters, which has taken more than a minute on a busy machine.
	ctx := testContext(t, 5*waitTimeout)
	must(t, 0, proxy.Await(ctx, h.Admin.Ready))
	must(t, 0, proxy.Await(ctx, func(ctx context.Context) error {
		body, err := localfleet.NewAPI(h.Addresses.Admin).Expect(ctx, http.StatusOK, http.MethodGet, "/clusters", "")
		if n := strings.Count(body, fmt.Sprintf("::127.0.0.1:%d::cx_active", u.Port)); err == nil && n != 1100 {
			err = fmt.Errorf("%d of 1100 clusters have the endpoint", n)
		}
		return err
	}))
}

// An EDS server that hangs, or whose host lost power, does not close its connections.
func TestAnOwnEnvoyNoticesAnEDSServerThatHangs(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	u := h.upstream()
	h.envoyWithBootstrap(h.writeYAML("own.yaml", h.own()))
	h.awaitUpstreams(u)
	must(t, 0, eds.Signal(syscall.SIGSTOP))
	t.Cleanup(func() { _ = eds.Signal(syscall.SIGCONT) })
	h.eventually("envoy gives up the connection", func(ctx context.Context) error {
		n, err := h.Admin.UnansweredPings(ctx, "xds_cluster")
		if err == nil && n == 0 {
			err = errors.New("no ping has gone unanswered")
		}
		return err
	})
}
