package discovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// ownBootstrap is the sample of a user's own bootstrap, with the fleet's addresses.
func ownBootstrap(h *harness.Fleet) harness.Bootstrap {
	h.T.Helper()
	return h.SampleBootstrap("envoy/own.yaml")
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

// A POST is lost if it is sent just as the application closes an idle connection, so Envoy must close it first.
func TestAnOwnEnvoyClosesIdleConnectionsAsSoonAsAGeneratedOne(t *testing.T) {
	harness.Parallel(t)
	closed := make(chan struct{}, 1)
	app := httptest.NewUnstartedServer(http.HandlerFunc(harness.Echo))
	app.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			select {
			case closed <- struct{}{}:
			default:
			}
		}
	}
	app.Start()
	t.Cleanup(app.Close)
	h := harness.New(t)
	h.AddEDS()
	// A listed endpoint has no health check, so only Envoy connects to it.
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+h.Service, localfleet.HostList(app.Listener.Addr().(*net.TCPAddr).Port))
	own := ownBootstrap(h)
	h.AddEnvoyWithBootstrap(h.WriteYAML("own.yaml", own))
	h.AwaitResponse(http.StatusOK, "plain")
	select {
	case <-closed:
	case <-time.After(harness.Timeout):
		t.Error("Envoy keeps the idle connection open")
	}
	if got, want := idleTimeoutOf(t, own), idleTimeoutOf(t, h.Bootstrap(envoy.GRPC)); got != want {
		t.Errorf("the sample's idle timeout is %s, and that of a generated bootstrap is %s", got, want)
	}
}

// idleTimeoutOf returns the timeout for unused connections to the service's endpoints.
func idleTimeoutOf(t *testing.T, b harness.Bootstrap) time.Duration {
	t.Helper()
	options := fmt.Sprint(b.Cluster(localfleet.Backend)["typed_extension_protocol_options"])
	found := regexp.MustCompile(`idle_timeout:([0-9.]+s)`).FindStringSubmatch(options)
	if found == nil {
		t.Fatalf("the cluster has no idle timeout: %s", options)
	}
	return must.Get(time.ParseDuration(found[1]))(t)
}
