package balancing

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"sync"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"github.com/google/uuid"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/client"
	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// furtherClients has n clients follow the service at an EDS server, and acknowledge all, until leave is called.
func furtherClients(h *harness.Fleet, xds string, n int) (leave func()) {
	conn := must.Get(grpc.NewClient(xds, grpc.WithTransportCredentials(insecure.NewCredentials())))(h.T)
	var following sync.WaitGroup
	leave = func() { conn.Close(); following.Wait() }
	h.T.Cleanup(leave)
	for i := range n {
		stream := must.Get(endpointservicev3.NewEndpointDiscoveryServiceClient(conn).DeltaEndpoints(h.T.Context()))(h.T)
		following.Go(func() {
			next := &discoveryv3.DeltaDiscoveryRequest{Node: &corev3.Node{Id: fmt.Sprint("further-", i)}, ResourceNamesSubscribe: []string{h.Service}}
			for stream.Send(next) == nil {
				r, err := stream.Recv()
				if err != nil {
					return
				}
				next = &discoveryv3.DeltaDiscoveryRequest{ResponseNonce: r.GetNonce()}
			}
		})
	}
	return leave
}

// awaitAperture waits until Envoy has n endpoints, and returns their ports.
func awaitAperture(h *harness.Fleet, n int) (ports []int) {
	h.T.Helper()
	h.Eventually("envoy's part", func(ctx context.Context) (err error) {
		if ports, err = h.Admin.HostPorts(ctx, localfleet.Backend); err == nil && len(ports) != n {
			err = fmt.Errorf("envoy has %d endpoints, want %d", len(ports), n)
		}
		return err
	})
	return ports
}

func TestApertureGivesEnvoyASubsetOfTheEndpoints(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	var all []int
	for range 13 { // with 12 the size of the service in versions is the same
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, uuid.Nil) }))
		t.Cleanup(s.Close)
		all = append(all, s.Listener.Addr().(*net.TCPAddr).Port)
	}
	p.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(all...))
	p.AddEnvoy(envoy.ADS, "--no-retries")
	p.Rollcall("aperture", p.Service, "3", "--wait")
	awaitAperture(p.Fleet, 13) // it is the only client
	load := p.StartLoad()
	leave := furtherClients(p.Fleet, p.Addresses.XDS, 199)
	had := awaitAperture(p.Fleet, 3)

	other := all[slices.IndexFunc(all, func(port int) bool { return !slices.Contains(had, port) })]
	for port, want := range map[int]bool{had[0]: true, other: false} {
		p.Eventually("the other server names who has an endpoint", func(ctx context.Context) error {
			var why client.Why
			err := p.APIs[1].Get(ctx, "/why/"+p.Service+"/"+localfleet.LoopbackAddr(port), &why)
			if h := why.Holders; err == nil && (h == nil || h.Of != 200 || h.Have < 20 || h.Have > 80 || slices.Contains(h.Nodes, envoy.DefaultNodeID) != want) {
				err = fmt.Errorf("%+v", h)
			}
			return err
		})
	}
	holders := regexp.MustCompile(`of 200 Envoys: envoy on \S+, further-`)
	if _, out := harness.Rollcall(t, "why", p.Service, localfleet.LoopbackAddr(had[0]), "--server", "http://"+p.Addresses.HTTP); !holders.MatchString(out) {
		t.Errorf("why says:\n%s", out)
	}

	updates := must.Get(p.Admin.Updates(t.Context(), localfleet.Backend))(t)
	p.Rollcall("drain", p.Service, localfleet.LoopbackAddr(other), "--wait")
	if now := must.Get(p.Admin.Updates(t.Context(), localfleet.Backend))(t); now != updates {
		t.Errorf("envoy has received %d updates for an endpoint that it does not have", now-updates)
	}
	p.Rollcall("drain", p.Service, localfleet.LoopbackAddr(had[0]), "--wait")
	if has := awaitAperture(p.Fleet, 3); slices.Contains(has, had[0]) || !slices.Contains(has, had[1]) || !slices.Contains(has, had[2]) {
		t.Errorf("envoy has %v after the first of %v was drained", has, had)
	}
	leave()
	awaitAperture(p.Fleet, 11)
	p.AssertNoFailures(load)
}

func TestApertureAppliesToAProtectedService(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	var ports []int
	for range 14 {
		s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		t.Cleanup(s.Close)
		ports = append(ports, s.Listener.Addr().(*net.TCPAddr).Port)
	}
	h.Request(http.StatusCreated, http.MethodPost, "/edsservice/gate", localfleet.HostList(ports[0]))
	h.RequestService(http.StatusCreated, http.MethodPost, localfleet.HostList(ports[1:]...))
	h.Rollcall("set", h.Service, "--forward-auth", "gate/check", "--aperture", "3")
	h.AddDynamicEnvoy(envoy.DeltaADS)
	cluster := h.Service + "/login"
	for _, xds := range h.XDSWithTwin() { // A server narrows the aperture only if it has enough clients itself.
		furtherClients(h, xds, 199)
	}
	h.AwaitHealthyCount(cluster, 3)

	drained := must.Get(h.Admin.HostPorts(t.Context(), cluster))(t)[0]
	h.Rollcall("drain", h.Service, localfleet.LoopbackAddr(drained), "--wait")
	h.AwaitHealthyCount(cluster, 3)
	if has := must.Get(h.Admin.HealthyAddrs(t.Context(), cluster))(t); slices.Contains(has, localfleet.LoopbackAddr(drained)) {
		t.Errorf("envoy has %v after port %d was drained", has, drained)
	}
	h.AwaitProxied(h.Service, "/", http.StatusOK, "")
}
