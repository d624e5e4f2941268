package e2e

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

	"github.com/rollcall-fleet/rollcall/envoy"
	"github.com/rollcall-fleet/rollcall/internal/localfleet"
)

// costs fails the test if attack takes an EDS server more than so many megabytes of memory at some time.
func (h *harness) costs(eds *localfleet.Process, most int, attack func()) {
	h.t.Helper()
	must(h.t, 0, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", eds.PID()), []byte("5"), 0)) // the peak begins here: see proc_pid_clear_refs(5)
	before := h.peak(eds)
	attack()
	highest := h.peak(eds)
	h.t.Logf("memory went from %d to %d MB", before, highest)
	if highest > before+most {
		h.t.Errorf("memory went from %d to %d MB, at most %d more are allowed", before, highest, most)
	}
}

// peak returns the most memory that a process had, in megabytes.
func (h *harness) peak(p *localfleet.Process) (mb int) {
	h.t.Helper()
	status := string(mustFunc(os.ReadFile(fmt.Sprintf("/proc/%d/status", p.PID())))(h.t))
	_, peak, _ := strings.Cut(status, "VmHWM:")
	mustFunc(fmt.Sscanf(peak, "%d", &mb))(h.t)
	return mb / 1000
}

// Each client sends as much data about itself as is allowed, requests unknown types, rejects
// responses with long errors, and stays connected.
func TestAHundredHostileClientsCostLittle(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	h.envoy(envoy.GRPC, "--no-retries")
	one := h.upstream()
	h.awaitUpstreams(one)
	about := &corev3.Node{Id: "hostile", Metadata: &structpb.Struct{Fields: map[string]*structpb.Value{}}}
	for i := range 900 {
		about.Metadata.Fields[fmt.Sprint(i)] = structpb.NewStringValue(strings.Repeat("x", 1000))
	}
	load := h.load()
	h.costs(eds, 100, func() {
		for range 100 {
			conn := mustFunc(grpc.NewClient(h.Addresses.XDS, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
			t.Cleanup(func() { _ = conn.Close() })
			stream := mustFunc(discoveryv3.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(t.Context()))(t)
			must(t, 0, stream.Send(&discoveryv3.DiscoveryRequest{Node: about, TypeUrl: resource.EndpointType, ResourceNames: []string{h.Service}, VersionInfo: strings.Repeat("v", 500_000)}))
			mustFunc(stream.Recv())(t)
			for i := range 5 {
				must(t, 0, stream.Send(&discoveryv3.DiscoveryRequest{TypeUrl: fmt.Sprintf("%0256d", i), VersionInfo: strings.Repeat("v", 200_000)}))
			}
		}
	})
	h.assertNoFailures(load)
}

// An empty message takes 2 bytes in a request, and each name that is unsubscribed under a wildcard
// is answered.
func TestRequestsOfManySmallPartsCostLittle(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	h.awaitListed(h.upstream())
	details, names := make([]*anypb.Any, 1_000_000), make([]string, 400_000)
	for i := range details {
		details[i] = &anypb.Any{}
	}
	for i := range names {
		names[i] = strconv.FormatInt(int64(i), 36)
	}
	node := &corev3.Node{Id: "hostile"}
	h.costs(eds, 200, func() {
		for range 3 { // each may cost 200 MB where such parts are kept decoded
			conn := mustFunc(grpc.NewClient(h.Addresses.XDS, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
			t.Cleanup(func() { _ = conn.Close() })
			ads := discoveryv3.NewAggregatedDiscoveryServiceClient(conn)
			sotw := mustFunc(ads.StreamAggregatedResources(t.Context()))(t)
			must(t, 0, sotw.Send(&discoveryv3.DiscoveryRequest{Node: node, TypeUrl: resource.EndpointType, ResourceNames: []string{h.Service}, ErrorDetail: &status.Status{Details: details}}))
			delta := mustFunc(ads.DeltaAggregatedResources(t.Context()))(t)
			must(t, 0, delta.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: resource.EndpointType, ResourceNamesSubscribe: []string{"*"}}))
			mustFunc(delta.Recv())(t)
			must(t, 0, delta.Send(&discoveryv3.DeltaDiscoveryRequest{TypeUrl: resource.EndpointType, ResourceNamesUnsubscribe: names}))
			if _, err := delta.Recv(); grpcstatus.Code(err) != codes.InvalidArgument {
				t.Errorf("names that it never asked for are let go of: %v", err)
			}
		}
	})
}

// The decoded metadata of an Envoy's node takes many times its encoded size.
func TestLargePollsCostLittle(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	one := h.upstream()
	h.awaitListed(one)
	deep := strings.Repeat(`{"a":[`, 100) + strings.Repeat(`{},`, 300_000) + `{}` + strings.Repeat(`]}`, 100)
	body := []byte(`{"node":{"id":"hostile","metadata":` + deep + `},"resource_names":["` + h.Service + `"]}`)
	h.costs(eds, 200, func() {
		var wg sync.WaitGroup
		for range 30 {
			wg.Go(func() { h.poll(t.Context(), body) })
		}
		wg.Wait()
	})
}

// Polls with different long names count as many clients, each of which is remembered for a minute.
func TestPollsWithLongNamesCostLittle(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	eds := h.eds()
	h.awaitListed(h.upstream())
	h.costs(eds, 100, func() {
		for i := range 1000 {
			names := make([]string, 30)
			for j := range names {
				names[j] = fmt.Sprintf(`"%0*d"`, 1000, i*100+j)
			}
			h.poll(t.Context(), []byte(`{"node":{"id":"hostile"},"resource_names":[`+strings.Join(names, ",")+`]}`))
		}
	})
	if status := h.poll(t.Context(), []byte(`{"node":{"id":"envoy"},"resource_names":["`+h.Service+`"]}`)); status != http.StatusOK && status != http.StatusServiceUnavailable {
		t.Errorf("a poll is answered %d", status)
	}
}

// poll returns the status of an answer; 0: none.
func (h *harness) poll(ctx context.Context, body []byte) int {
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
