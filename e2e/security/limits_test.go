package security

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

func awaitRefused(h *harness.Fleet, reason string) {
	h.T.Helper()
	h.AwaitMetric(fmt.Sprintf("rollcall_refused_total{reason=%q}", reason), 1)
}

// Each limit has a flag and a metric, and refusals are counted.
func TestEveryLimitHasAFlagAndAMetricAndIsEnforced(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	bounds := []struct {
		flag, of string
		most     int
	}{
		{"--max-members", "members", 50}, {"--max-members-per-address", "members_per_address", 40},
		{"--max-services", "services", 1}, {"--max-endpoints", "endpoints", 2},
		{"--xds-max-clients", "xds_clients", 3}, {"--xds-max-streams", "xds_streams", 2}, {"--xds-max-names", "xds_names", 2},
		{"--max-overrides", "overrides", 2}, {"--max-event-readers", "event_readers", 1}, {"--max-connections", "connections", 100},
	}
	var args []string
	for _, b := range bounds {
		args = append(args, b.flag, fmt.Sprint(b.most))
	}
	h.AddEDS(args...)
	for _, b := range bounds {
		h.AwaitMetric(fmt.Sprintf("rollcall_bound{of=%q}", b.of), float64(b.most))
	}
	boundsEndpoints(h)
	boundsNames(h)
	boundsStreams(h)

	for port, want := range []int{200, 200, http.StatusInsufficientStorage} {
		h.RequestOverride(want, http.MethodPatch, localfleet.LoopbackAddr(1+port), `{"state":"drain"}`)
	}
	awaitRefused(h, "overrides")

	req := must.Get(http.NewRequestWithContext(harness.Context(t), http.MethodGet, "http://"+h.Addresses.HTTP+"/events", nil))(t)
	reader := must.Get(http.DefaultClient.Do(req))(t)
	defer reader.Body.Close()
	h.Request(http.StatusServiceUnavailable, http.MethodGet, "/events", "")
	awaitRefused(h, "event_readers")
}

// boundsEndpoints allows one service with two endpoints.
func boundsEndpoints(h *harness.Fleet) {
	h.T.Helper()
	h.AddUpstream()
	h.AddUpstream()
	h.AwaitMetric(`rollcall_endpoints{served="true",service="myservice"}`, 2)
	h.AddUpstream()
	h.AwaitMetric(`rollcall_members_refused{cause="endpoints"}`, 1)
	h.AddUnroutedUpstream()
	h.AwaitMetric(`rollcall_members_refused{cause="services"}`, 1)
}

// boundsNames allows two names in a subscription.
func boundsNames(h *harness.Fleet) {
	h.T.Helper()
	stream := must.Get(harness.OpenEDSStream(harness.Context(h.T), h.T, h.Addresses.XDS, nil))(h.T)
	_ = stream.Send(harness.EDSRequest("a", "b", "c")) // Recv returns the error
	if _, err := stream.Recv(); status.Code(err) != codes.InvalidArgument {
		h.T.Errorf("three names: %v", err)
	}
	awaitRefused(h, "xds_names")
}

// boundsStreams allows two streams per connection, and three in all.
func boundsStreams(h *harness.Fleet) {
	t := h.T
	t.Helper()
	conn := must.Get(grpc.NewClient(h.Addresses.XDS, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	defer conn.Close()
	open := func(ctx context.Context) error {
		stream, err := endpointservicev3.NewEndpointDiscoveryServiceClient(conn).StreamEndpoints(ctx)
		if err == nil {
			err = stream.Send(harness.EDSRequest(h.Service))
		}
		if err == nil {
			_, err = stream.Recv()
		}
		return err
	}
	first, stop := context.WithCancel(harness.Context(t))
	must.NoError(t, open(first))
	must.NoError(t, open(harness.Context(t)))
	if err := open(harness.ContextFor(t, 500*time.Millisecond)); status.Code(err) != codes.DeadlineExceeded {
		t.Errorf("a third stream of a connection does not wait: %v", err)
	}
	third := must.Get(harness.OpenEDSStream(harness.Context(t), t, h.Addresses.XDS, nil))(t)
	must.NoError(t, third.Send(harness.EDSRequest(h.Service)))
	must.Get(third.Recv())(t)
	fourth := must.Get(harness.OpenEDSStream(harness.Context(t), t, h.Addresses.XDS, nil))(t)
	if _, err := fourth.Recv(); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a fourth client: %v", err)
	}
	awaitRefused(h, "xds_clients")
	stop()
	h.AwaitMetric(`rollcall_xds_clients{transport="eds"}`, 2) // the server has noticed
	must.NoError(t, open(harness.Context(t)))                 // replaces the first
}
