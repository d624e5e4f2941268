package e2e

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
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// furtherClients has n clients follow the service at an EDS server, and acknowledge all, until leave is called.
func (h *harness) furtherClients(xds string, n int) (leave func()) {
	conn := mustFunc(grpc.NewClient(xds, grpc.WithTransportCredentials(insecure.NewCredentials())))(h.t)
	var following sync.WaitGroup
	leave = func() { conn.Close(); following.Wait() }
	h.t.Cleanup(leave)
	for i := range n {
		stream := mustFunc(endpointservicev3.NewEndpointDiscoveryServiceClient(conn).DeltaEndpoints(h.t.Context()))(h.t)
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

// part waits until Envoy has n endpoints, and returns their ports.
func (h *harness) part(n int) (ports []int) {
	h.t.Helper()
	h.eventually("envoy's part", func(ctx context.Context) (err error) {
		if ports, err = h.Admin.HostPorts(ctx, localfleet.Backend); err == nil && len(ports) != n {
			err = fmt.Errorf("envoy has %d endpoints, want %d", len(ports), n)
		}
		return err
	})
	return ports
}

func TestEnvoyHasAPartOfAServiceWithAnAperture(t *testing.T) {
	t.Parallel()
	p := newServerPair(t)
	var all []int
	for range 13 { // with 12 the size of the service in versions is the same
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, uuid.Nil) }))
		t.Cleanup(s.Close)
		all = append(all, s.Listener.Addr().(*net.TCPAddr).Port)
	}
	p.requestService(http.StatusCreated, http.MethodPost, localfleet.HostList(all...))
	p.envoy(envoy.ADS, "--no-retries")
	p.rollcall("aperture", p.Service, "3", "--wait")
	p.part(13) // it is the only client
	load := p.load()
	leave := p.furtherClients(p.Addresses.XDS, 199)
	had := p.part(3)

	other := all[slices.IndexFunc(all, func(port int) bool { return !slices.Contains(had, port) })]
	for port, want := range map[int]bool{had[0]: true, other: false} {
		p.eventually("the other server names who has an endpoint", func(ctx context.Context) error {
			var why client.Why
			err := p.api[1].Get(ctx, "/why/"+p.Service+"/"+localfleet.LoopbackAddr(port), &why)
			if h := why.Holders; err == nil && (h == nil || h.Of != 200 || h.Have < 20 || h.Have > 80 || slices.Contains(h.Nodes, envoy.DefaultNodeID) != want) {
				err = fmt.Errorf("%+v", h)
			}
			return err
		})
	}
	holders := regexp.MustCompile(`of 200 Envoys: envoy on \S+, further-`)
	if _, out := rollcall(t, "why", p.Service, localfleet.LoopbackAddr(had[0]), "--server", "http://"+p.Addresses.HTTP); !holders.MatchString(out) {
		t.Errorf("why says:\n%s", out)
	}

	updates := mustFunc(p.Admin.Updates(t.Context(), localfleet.Backend))(t)
	p.rollcall("drain", p.Service, localfleet.LoopbackAddr(other), "--wait")
	if now := mustFunc(p.Admin.Updates(t.Context(), localfleet.Backend))(t); now != updates {
		t.Errorf("envoy has received %d updates for an endpoint that it does not have", now-updates)
	}
	p.rollcall("drain", p.Service, localfleet.LoopbackAddr(had[0]), "--wait")
	if has := p.part(3); slices.Contains(has, had[0]) || !slices.Contains(has, had[1]) || !slices.Contains(has, had[2]) {
		t.Errorf("envoy has %v after the first of %v was drained", has, had)
	}
	leave()
	p.part(11)
	p.assertNoFailures(load)
}
