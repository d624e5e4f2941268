package discovery

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/e2e/harness/testfleet"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// TestMainJobWithEachKindOfEnvoy starts, overrides, stops and kills upstreams and loses an EDS server, all under load.
func TestMainJobWithEachKindOfEnvoy(t *testing.T) {
	harness.Parallel(t)
	const sample = "envoy/own.yaml"
	for name, startEnvoy := range map[string]func(*jobFleet){
		"dynamic": func(f *jobFleet) {
			must.Get(f.StartDynamicEnvoy(string(envoy.DeltaADS), "--eds", f.At[1].XDS))(f.T)
		},
		"service":                    func(f *jobFleet) { f.AddEnvoy(envoy.GRPC, f.serviceFlags()...) },
		"service with active checks": func(f *jobFleet) { f.runEnvoy(withActiveChecks(f.Bootstrap(envoy.GRPC, f.serviceFlags()...))) },
		"own":                        func(f *jobFleet) { f.runEnvoy(f.adaptSample(sample)) },
		"own with active checks":     func(f *jobFleet) { f.runEnvoy(withActiveChecks(f.adaptSample(sample))) },
	} {
		t.Run(name, func(t *testing.T) {
			harness.Parallel(t)
			f := newJobFleet(t, 12)
			startEnvoy(f)
			f.awaitAllClusters()

			load := f.startServiceLoad()
			stopped, killed, last := f.startUpstream(load), f.startUpstream(load), f.startUpstream(load)

			f.Rollcall("drain", f.Service, localfleet.LoopbackAddr(stopped.Port), "--wait-timeout", "50s")
			f.assertGetsNoRequests(load, stopped)
			f.Rollcall("undrain", f.Service, localfleet.LoopbackAddr(stopped.Port), "--wait-timeout", "50s")
			f.awaitRequestTo(load, stopped)

			must.NoError(t, stopped.Stop(harness.Context(t)))
			harness.AwaitLog(t, stopped.Process, "msg=drained")

			f.loseServerAndDrainFirst()
			f.assertGetsNoRequests(load, f.first)
			f.first.Kill()
			f.AssertNoFailures(load)
			f.assertNoRetries()

			// Two upstreams are left. Requests may fail only until Envoy has learned of the kill.
			load = f.startServiceLoad()
			f.awaitRequestTo(load, killed)
			killed.Kill()
			f.awaitClustersUsing(killed, 0)
			f.AwaitUpstreams(last)
			load.Stop()
			load = f.startServiceLoad()
			f.startUpstream(load)
			f.AssertNoFailures(load)
		})
	}
}

// Users have copied an earlier sample, whose clusters each have a stream and fail over one by one.
func TestWaitCoversEveryClusterOfAnEnvoyWithoutADS(t *testing.T) {
	harness.Parallel(t)
	f := newJobFleet(t, 24)
	f.runEnvoy(f.adaptSample("e2e/discovery/testdata/without-ads.yaml"))
	f.awaitAllClusters()
	time.Sleep(2500 * time.Millisecond) // The servers exchange their counts within 250 ms, which no API shows.
	f.loseServerAndDrainFirst()
}

// jobFleet has two EDS servers and several services. Only the fleet's default service gets requests.
type jobFleet struct {
	*harness.Pair
	others []string // The other services.
	// An upstream of the default service that is also listed in all the others, so that every cluster has an endpoint.
	first *localfleet.Upstream
}

func newJobFleet(t *testing.T, services int) *jobFleet {
	t.Helper()
	f := &jobFleet{Pair: harness.NewPair(t)}
	f.Client = f.Client.WithHost(f.Service)
	f.first = f.AddUpstream(f.upstreamFlags()...)
	for i := 1; i < services; i++ {
		name := fmt.Sprintf("service-%d", i)
		f.others = append(f.others, name)
		f.Request(http.StatusCreated, http.MethodPost, "/edsservice/"+name, localfleet.HostList(f.first.Port))
	}
	return f
}

func (f *jobFleet) upstreamFlags() []string {
	return []string{"--join", f.At[0].Gossip + "," + f.At[1].Gossip, "--drain-timeout", "50s"}
}

func (f *jobFleet) serviceFlags() []string {
	return []string{"--eds", f.At[1].XDS, "--service", strings.Join(f.others, ","), "--no-retries"}
}

// adaptSample edits a sample bootstrap as the manual says: it lists both EDS servers, and has a cluster for each service.
func (f *jobFleet) adaptSample(path string) (boot harness.Bootstrap) {
	f.T.Helper()
	socket := func(addr string) string { return "{address: " + strings.Replace(addr, ":", ", port_value: ", 1) + "}" }
	server := func(addr string) string {
		return "        - endpoint: {address: {socket_address: " + socket(addr) + "}}\n"
	}
	text := string(harness.ReadFile(f.T, path))
	defaults := localfleet.DefaultAddresses()
	for from, to := range map[string]string{
		socket(defaults.Admin):    socket(f.Addresses.Admin),
		socket(defaults.Listener): socket(f.Addresses.Listener),
		server(defaults.XDS):      server(f.At[0].XDS) + server(f.At[1].XDS),
	} {
		if !strings.Contains(text, from) {
			f.T.Fatalf("%s lacks %q", path, from)
		}
		text = strings.Replace(text, from, to, 1)
	}
	must.NoError(f.T, yaml.Unmarshal([]byte(text), &boot))
	for _, name := range f.others {
		cluster := maps.Clone(boot.Cluster(localfleet.Backend))
		source := maps.Clone(cluster["eds_cluster_config"].(map[string]any))
		source["service_name"] = name
		cluster["name"] = name
		cluster["eds_cluster_config"] = source
		boot.Static()["clusters"] = append(boot.Static()["clusters"].([]any), cluster)
	}
	return boot
}

// withActiveChecks adds health checks that are too slow to remove an endpoint during the test. It also restores Envoy's
// default of keeping a removed endpoint until a check fails.
func withActiveChecks(boot harness.Bootstrap) harness.Bootstrap {
	for _, c := range boot.Static()["clusters"].([]any) {
		if cluster := c.(map[string]any); cluster["type"] == "EDS" {
			delete(cluster, "ignore_health_on_host_removal")
			cluster["health_checks"] = []any{map[string]any{
				"interval": "1s", "timeout": "10s", "healthy_threshold": 1, "unhealthy_threshold": 1000,
				"http_health_check": map[string]any{"path": "/healthz"},
			}}
		}
	}
	return boot
}

func (f *jobFleet) runEnvoy(boot harness.Bootstrap) {
	f.T.Helper()
	f.AddEnvoyWithBootstrap(f.WriteYAML("bootstrap.yaml", boot))
}

func (f *jobFleet) awaitAllClusters() {
	f.T.Helper()
	f.awaitClustersUsing(f.first, 1+len(f.others))
	f.AwaitUpstreams(f.first)
}

// clustersUsing returns the clusters in which Envoy considers u healthy.
func (f *jobFleet) clustersUsing(ctx context.Context, u *localfleet.Upstream) (clusters []string, err error) {
	hosts, err := f.Admin.HealthyHosts(ctx)
	for _, host := range hosts {
		if host.Addr == localfleet.LoopbackAddr(u.Port) {
			clusters = append(clusters, host.Cluster)
		}
	}
	return clusters, err
}

func (f *jobFleet) awaitClustersUsing(u *localfleet.Upstream, want int) {
	f.T.Helper()
	f.Eventually(fmt.Sprintf("%d clusters use %s", want, u.Name), func(ctx context.Context) error {
		clusters, err := f.clustersUsing(ctx, u)
		if err == nil && len(clusters) != want {
			err = fmt.Errorf("these do: %v", clusters)
		}
		return err
	})
}

func (f *jobFleet) startServiceLoad() *localfleet.Load {
	caller := testfleet.NewClient(f.Addresses.Listener, true).WithHost(f.Service)
	f.T.Cleanup(caller.Close)
	return localfleet.StartLoad(harness.ContextFor(f.T, 5*harness.Timeout), caller, 100)
}

// startUpstream starts an upstream and waits until it gets requests.
func (f *jobFleet) startUpstream(load *localfleet.Load) *localfleet.Upstream {
	f.T.Helper()
	u := f.AddUnjoinedUpstream(f.upstreamFlags()...)
	f.awaitRequestTo(load, u)
	return u
}

func (f *jobFleet) awaitRequestTo(load *localfleet.Load, u *localfleet.Upstream) {
	f.T.Helper()
	since := time.Now()
	isMatch := func(a localfleet.Answer) bool { return a.Sent.After(since) && a.ID() == u.ID }
	if _, err := load.First(harness.Context(f.T), isMatch); err != nil {
		f.T.Fatalf("%s gets no requests: %v", u.Name, err)
	}
}

// assertGetsNoRequests fails the test if u answers any of the next 50 requests.
func (f *jobFleet) assertGetsNoRequests(load *localfleet.Load, u *localfleet.Upstream) {
	f.T.Helper()
	since, seen := time.Now(), 0
	answer := must.Get(load.First(harness.Context(f.T), func(a localfleet.Answer) bool {
		if a.Sent.Before(since) {
			return false
		}
		seen++
		return a.ID() == u.ID || seen == 50
	}))(f.T)
	if answer.ID() == u.ID {
		f.T.Errorf("%s got a request %s after the wait had succeeded", u.Name, answer.Sent.Sub(since))
	}
}

// assertNoRetries fails the test if a retry has hidden a failed request. A dynamic Envoy cannot turn retries off.
func (f *jobFleet) assertNoRetries() {
	f.T.Helper()
	filter := url.QueryEscape(fmt.Sprintf(`^cluster\.(%s|%s)\.upstream_rq_retry$`, f.Service, localfleet.Backend))
	admin := localfleet.NewAPI(f.Addresses.Admin)
	stat := must.Get(admin.Expect(harness.Context(f.T), http.StatusOK, http.MethodGet, "/stats?filter="+filter, ""))(f.T)
	if _, count, _ := strings.Cut(strings.TrimSpace(stat), ": "); count != "0" {
		f.T.Errorf("Envoy reports %q, want no retries", stat)
	}
}

// loseServerAndDrainFirst freezes an EDS server that Envoy uses, which like a power cut closes no connection. At the
// other server, it then drains f.first from all services. It waits for a service that Envoy has not updated yet, because
// only such a wait can succeed too early.
//
// It uses little CPU time, because Envoy would drop the other server too if that stalled for a second.
func (f *jobFleet) loseServerAndDrainFirst() {
	f.T.Helper()
	lost := f.ConnectedServer()
	f.AwaitCommandAt(1-lost, 0, "clients", "1 client is connected to other EDS servers")
	must.NoError(f.T, f.Servers[lost].Signal(syscall.SIGSTOP))
	ctx := harness.ContextFor(f.T, 5*harness.Timeout) // With Envoy's default backoff, each attempt may take 30 s.
	drain := func(service, query string) (isAcked bool) {
		path := "/edsservice/" + service + "/hosts/" + localfleet.LoopbackAddr(f.first.Port) + query
		status, body, err := f.APIs[1-lost].Do(ctx, http.MethodPatch, path, `{"state":"drain"}`)
		var waited client.Waited
		if err != nil || status >= http.StatusBadRequest || json.Unmarshal([]byte(body), &waited) != nil {
			f.T.Fatalf("PATCH %s: status %d, error %v: %s", path, status, err, body)
		}
		return waited.Acked
	}
	staleServices := func() []string {
		names := must.Get(f.clustersUsing(ctx, f.first))(f.T)
		if i := slices.Index(names, localfleet.Backend); i >= 0 {
			names[i] = f.Service
		}
		return names
	}
	for _, service := range slices.Concat([]string{f.Service}, f.others) {
		drain(service, "")
	}
	const wait = "?wait=acked&timeout=1s"
	for stale := staleServices(); len(stale) > 0; {
		service := stale[0]
		isAcked := drain(service, wait)
		stale = staleServices()
		if isAcked && slices.Contains(stale, service) {
			f.T.Fatalf("the wait for %s succeeded, but Envoy still uses the endpoint for %v", service, stale)
		}
	}
	f.AwaitCommandAt(1-lost, 0, "dismiss silent "+f.At[lost].Gossip) // The stopped server might have other Envoys.
	f.AwaitCommandAt(1-lost, 0, f.DrainCommand(f.first)+" --yes", "acknowledged by every Envoy")
}
