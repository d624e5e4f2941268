package security

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	statusv1 "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
)

func TestClientOverTheLimitsIsRefusedWhileEnvoyKeepsGettingUpdates(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	h.AddEDS()
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream()
	h.AwaitUpstreams(one)

	load := h.StartLoad()
	names := make([]string, 100_000)
	for i := range names {
		names[i] = fmt.Sprintf("service-%d", i)
	}
	for range 5 {
		stream := must.Get(harness.OpenEDSStream(harness.Context(t), t, h.Addresses.XDS, nil))(t)
		_ = stream.Send(harness.EDSRequest(names...)) // Recv returns the error
		if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
			t.Errorf("100,000 names: %v", err)
		}
	}
	h.RequestOverride(200, "PATCH", one.ID, `{"load_balancing_weight":7}`)
	h.AwaitWeight(one, 7)
	metrics := h.Request(http.StatusOK, http.MethodGet, "/metrics", "")
	if !strings.Contains(metrics, `rollcall_refused_total{reason="xds_names"} 5`+"\n") {
		t.Error("the refusals are not counted")
	}
	for _, of := range []string{"members", "members_per_address", "services", "endpoints", "xds_clients", "xds_streams", "xds_names", "overrides", "event_readers", "connections"} {
		if !strings.Contains(metrics, fmt.Sprintf("rollcall_bound{of=%q} ", of)) {
			t.Errorf("the metrics have no bound of %s", of)
		}
	}
	h.AssertNoFailures(load)
}

func TestNACKStormDelaysNoOtherClient(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream()
	h.AwaitUpstreams(one)

	load := h.StartLoad()
	stream := must.Get(harness.OpenEDSStream(harness.Context(t), t, h.Addresses.XDS, nil))(t)
	must.NoError(t, stream.Send(harness.EDSRequest(h.Service)))
	first := must.Get(stream.Recv())(t)
	nack := func(nonce string) {
		t.Helper()
		must.NoError(t, stream.Send(&discoveryv3.DiscoveryRequest{
			TypeUrl: resource.EndpointType, ResourceNames: []string{h.Service}, ResponseNonce: nonce,
			ErrorDetail: &statusv1.Status{Message: "no"},
		}))
	}
	for range 5_000 {
		nack(first.GetNonce())
	}
	h.RequestOverride(200, "PATCH", one.ID, `{"load_balancing_weight":7}`)
	for range 5_000 {
		nack(first.GetNonce())
	}
	h.AwaitWeight(one, 7)
	two := h.AddUpstream()
	h.AwaitUpstreams(one, two)
	if n := strings.Count(eds.Log(), "node=attacker"); n > 100 {
		t.Errorf("the storm wrote %d lines to the log", n)
	}
	h.AssertNoFailures(load)
}
