package security

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/e2e/harness"
	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// assertMemoryCost fails the test if attack takes an EDS server more than so many megabytes of memory at some time.
func assertMemoryCost(h *harness.Fleet, eds *localfleet.Process, most int, attack func()) {
	h.T.Helper()
	must.NoError(h.T, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", eds.PID()), []byte("5"), 0)) // the peak begins here: see proc_pid_clear_refs(5)
	before := peakMegabytes(h, eds)
	attack()
	highest := peakMegabytes(h, eds)
	h.T.Logf("memory went from %d to %d MB", before, highest)
	if highest > before+most {
		h.T.Errorf("memory went from %d to %d MB, at most %d more are allowed", before, highest, most)
	}
}

// peakMegabytes returns the most memory that a process had, in megabytes.
func peakMegabytes(h *harness.Fleet, p *localfleet.Process) (mb int) {
	h.T.Helper()
	status := string(harness.ReadFile(h.T, fmt.Sprintf("/proc/%d/status", p.PID())))
	_, peak, _ := strings.Cut(status, "VmHWM:")
	must.Get(fmt.Sscanf(peak, "%d", &mb))(h.T)
	return mb / 1000
}

// Each client sends as much data about itself as is allowed, requests unknown types, rejects
// responses with long errors, and stays connected.
func TestAHundredHostileClientsCostLittle(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	h.AddEnvoy(envoy.GRPC, "--no-retries")
	one := h.AddUpstream()
	h.AwaitUpstreams(one)
	about := &corev3.Node{Id: "hostile", Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{}}}
	for i := range 900 {
		about.Metadata.Fields[fmt.Sprint(i)] = structpb.NewStringValue(strings.Repeat("x", 1000))
	}
	load := h.StartLoad()
	assertMemoryCost(h, eds, 100, func() {
		for range 100 {
			conn := must.Get(grpc.NewClient(h.Addresses.XDS, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
			t.Cleanup(func() { _ = conn.Close() })
			stream := must.Get(discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(t.Context()))(t)
			must.NoError(t, stream.Send(&discoveryv3.DiscoveryRequest{Node: about, TypeUrl: resource.EndpointType, ResourceNames: []string{h.Service}, VersionInfo: strings.Repeat("v", 500_000)}))
			must.Get(stream.Recv())(t)
			for i := range 5 {
				must.NoError(t, stream.Send(&discoveryv3.DiscoveryRequest{TypeUrl: fmt.Sprintf("%0256d", i), VersionInfo: strings.Repeat("v", 200_000)}))
			}
		}
	})
	h.AssertNoFailures(load)
}

// An empty message takes 2 bytes in a request, and each name that is unsubscribed under a wildcard
// is answered.
func TestRequestsOfManySmallPartsCostLittle(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	h.AwaitListed(h.AddUpstream())
	details, names := make([]*anypb.Any, 1_000_000), make([]string, 400_000)
	for i := range details {
		details[i] = &anypb.Any{}
	}
	for i := range names {
		names[i] = strconv.FormatInt(int64(i), 36)
	}
	node := &corev3.Node{Id: "hostile"}
	assertMemoryCost(h, eds, 200, func() {
		for range 3 { // each may cost 200 MB where such parts are kept decoded
			conn := must.Get(grpc.NewClient(h.Addresses.XDS, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
			t.Cleanup(func() { _ = conn.Close() })
			ads := discoveryv3.NewAggregatedDiscoveryServiceClient(conn)
			sotw := must.Get(ads.StreamAggregatedResources(t.Context()))(t)
			must.NoError(t, sotw.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: resource.EndpointType, ResourceNames: []string{h.Service}, ErrorDetail: &status.Status{Details: details}}))
			delta := must.Get(ads.DeltaAggregatedResources(t.Context()))(t)
			must.NoError(t, delta.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: resource.EndpointType, ResourceNamesSubscribe: []string{"*"}}))
			must.Get(delta.Recv())(t)
			must.NoError(t, delta.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: resource.EndpointType, ResourceNamesUnsubscribe: names}))
			if _, err := delta.Recv(); grpcstatus.Code(err) != codes.InvalidArgument {
				t.Errorf("names that it never asked for are let go of: %v", err)
			}
		}
	})
}

// The decoded metadata of an Envoy's node takes many times its encoded size.
func TestLargePollsCostLittle(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	one := h.AddUpstream()
	h.AwaitListed(one)
	deep := strings.Repeat(`{"a":[`, 100) + strings.Repeat(`{},`, 300_000) + `{}` + strings.Repeat(`]}`, 100)
	body := []byte(`{"node":{"id":"hostile","metadata":` + deep + `},"resource_names":["` + h.Service + `"]}`)
	assertMemoryCost(h, eds, 200, func() {
		var wg sync.WaitGroup
		for range 30 {
			wg.Go(func() { pollStatus(t.Context(), h, body) })
		}
		wg.Wait()
	})
}

// Polls with different long names count as many clients, each of which is remembered for a minute.
func TestPollsWithLongNamesCostLittle(t *testing.T) {
	harness.Parallel(t)
	h := harness.New(t)
	eds := h.AddEDS()
	h.AwaitListed(h.AddUpstream())
	assertMemoryCost(h, eds, 100, func() {
		for i := range 1000 {
			names := make([]string, 30)
			for j := range names {
				names[j] = fmt.Sprintf(`"%0*d"`, 1000, i*100+j)
			}
			pollStatus(t.Context(), h, []byte(`{"node":{"id":"hostile"},"resource_names":[`+strings.Join(names, ",")+`]}`))
		}
	})
	if status := pollStatus(t.Context(), h, []byte(`{"node":{"id":"envoy"},"resource_names":["`+h.Service+`"]}`)); status != http.StatusOK && status != http.StatusServiceUnavailable {
		t.Errorf("a poll is answered %d", status)
	}
}

// pollStatus returns the status of an answer; 0: none.
func pollStatus(ctx context.Context, h *harness.Fleet, body []byte) int {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+h.Addresses.HTTP+"/v3/discovery:endpoints", bytes.NewReader(body))
	if err != nil {
		return 0
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}
