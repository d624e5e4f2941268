package failure

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	words "github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

var portValue = regexp.MustCompile(`"port(?:_value)?": ?(\d+)`)

// An EDS server stands still, as in a virtual machine that is paused. Meanwhile an endpoint dies, and
// another one joins. What clients asked it then, it answers once it knows.
func TestPausedEDSServerServesNoStaleEndpoints(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	gone, stays := p.AddUpstream(), p.AddUpstream()
	for i := range p.Servers {
		hasPorts(p, i, gone, stays)
	}
	p.AwaitReady(1) // A server that is still catching up from a stall does not restart its wait after another pause.
	must.NoError(t, p.Servers[1].Signal(syscall.SIGSTOP))
	gone.Kill()
	want := harness.PortsOf([]*localfleet.Upstream{stays, p.AddUpstream()})
	p.Eventually("the other server knows", func(ctx context.Context) error { return checkPolledPorts(ctx, p, 0, want) })

	ctx := harness.Context(t)
	var polls sync.WaitGroup
	for range 5 {
		polls.Go(func() {
			if got := streamedPorts(ctx, p, 1); !slices.Equal(got, want) {
				t.Errorf("over gRPC it says %v, want %v", got, want)
			}
		})
		polls.Go(func() { // for longer than it takes to know
			for since := time.Now(); time.Since(since) < 5*time.Second; {
				if err := checkPolledPorts(ctx, p, 1, want); err != nil {
					t.Error(err)
				}
			}
		})
	}
	time.Sleep(2 * time.Second) // The server only treats a second or more as a pause.
	must.NoError(t, p.Servers[1].Signal(syscall.SIGCONT))
	resumed := time.Now()
	p.Eventually("it knows", func(ctx context.Context) error { return p.APIs[1].Ready(ctx) })
	t.Logf("it answers %s after the pause", time.Since(resumed))
	polls.Wait()
}

// hasPorts waits until the i-th server serves exactly these upstreams.
func hasPorts(p *harness.Pair, i int, us ...*localfleet.Upstream) {
	p.T.Helper()
	p.Eventually("upstreams in service", func(ctx context.Context) error { return checkPolledPorts(ctx, p, i, harness.PortsOf(us)) })
}

// checkPolledPorts returns an error if the i-th server answers a poll with other ports. It may refuse.
func checkPolledPorts(ctx context.Context, p *harness.Pair, i int, want []int) error {
	status, body, err := p.APIs[i].Do(ctx, http.MethodPost, "/v3/discovery:endpoints", fmt.Sprintf(`{"node":{"id":"e2e"},"resource_names":[%q]}`, p.Service))
	if err != nil || status == http.StatusServiceUnavailable {
		return err
	}
	got := []int{}
	for _, m := range portValue.FindAllStringSubmatch(body, -1) {
		port, _ := strconv.Atoi(m[1])
		got = append(got, port)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		return fmt.Errorf("server %d answers a poll with %v, want %v", i, got, want)
	}
	return nil
}

// streamedPorts returns the ports in the i-th server's first response on a stream.
func streamedPorts(ctx context.Context, p *harness.Pair, i int) (ports []int) {
	conn, err := grpc.NewClient(p.At[i].XDS, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		p.T.Error(err)
		return nil
	}
	defer conn.Close()
	stream, err := endpointservicev3.NewEndpointDiscoveryServiceClient(conn).StreamEndpoints(ctx)
	if err == nil {
		err = stream.Send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "e2e"}, ResourceNames: []string{p.Service}})
	}
	if err != nil {
		p.T.Error(err)
		return nil
	}
	answer, err := stream.Recv()
	if err != nil {
		p.T.Error(err)
		return nil
	}
	for _, resource := range answer.GetResources() {
		var a endpointv3.ClusterLoadAssignment
		if err := resource.UnmarshalTo(&a); err != nil {
			p.T.Error(err)
		}
		for _, locality := range a.GetEndpoints() {
			for _, e := range locality.GetLbEndpoints() {
				if e.GetHealthStatus() == corev3.HealthStatus_HEALTHY {
					ports = append(ports, int(e.GetEndpoint().GetAddress().GetSocketAddress().GetPortValue()))
				}
			}
		}
	}
	slices.Sort(ports)
	return ports
}

// One of two EDS servers hangs. An Envoy that polls leaves it, and hears of all deaths from the other one.
func TestEnvoyThatPollsLeavesAServerThatHangs(t *testing.T) {
	harness.Parallel(t)
	p := harness.NewPair(t)
	us := []*localfleet.Upstream{p.AddUpstream(), p.AddUpstream(), p.AddUpstream(), p.AddUpstream(), p.AddUpstream(), p.AddUpstream(), p.AddUpstream()}
	p.AddEnvoyOfBoth(envoy.REST)
	p.AwaitEndpoints(us...)
	hung := int(must.Get(netip.ParseAddrPort(p.At[1].HTTP))(t).Port())
	must.NoError(t, p.Servers[1].Signal(syscall.SIGSTOP))
	p.Eventually("Envoy leaves it", func(ctx context.Context) error {
		if n, err := p.Admin.HealthyCount(ctx, words.XDSCluster); err != nil || n != 1 {
			return fmt.Errorf("%d EDS servers pass its health checks: %w", n, err)
		}
		busy, err := p.Admin.BusyHostPorts(ctx, words.XDSCluster)
		if err == nil && slices.Contains(busy, hung) {
			err = errors.New("it still waits for an answer of the server that hangs")
		}
		return err
	})
	for len(us) > 1 {
		us[0].Kill()
		us = us[1:]
		killed := time.Now()
		p.AwaitEndpoints(us...)
		took := time.Since(killed)
		t.Logf("out after %s", took)
		if took > 2*time.Second {
			t.Errorf("Envoy hears of a death after %s", took)
		}
		time.Sleep(700 * time.Millisecond) // The next kill happens at a different point in Envoy's polling cycle.
	}
}
