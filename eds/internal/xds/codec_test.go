package xds

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry/registrytest"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// randomPush generates a push with fewer than 8 assignments, each with the given number of endpoints.
func randomPush(seed uint64, assignments, hosts uint8) resources.Push {
	r := rand.New(rand.NewPCG(seed, 0))
	p := resources.Push{}
	for i := range assignments % 8 {
		var all []assignment.Endpoint
		for j := range hosts {
			h := registrytest.Endpoint(fmt.Sprintf("10.0.%d.%d:%d", i, j, 1+r.IntN(65_535)))
			h.Weight = uint32(r.IntN(fleet.MaxWeight) + 1)
			h.Locality = fleet.Locality{Region: string([]byte("ab")[:r.IntN(3)]), Zone: string([]byte("z")[:r.IntN(2)])}
			if r.IntN(2) == 0 {
				h.Tags = map[string]string{"stage": "prod", fmt.Sprint(r.IntN(9)): fmt.Sprint(r.Uint64())}
			}
			all = append(all, assignment.Endpoint{Endpoint: h, Leaving: r.IntN(4) == 0})
		}
		p.Assignments = append(p.Assignments, assignment.New(fmt.Sprint("s", r.IntN(1<<20)), all, nil))
	}
	slices.SortFunc(p.Assignments, func(a, b *assignment.Assignment) int { return strings.Compare(a.Name, b.Name) })
	p.Version = assignment.CombinedVersion(p.Assignments)
	return p
}

// recordingStream is a stream that records what is sent.
type recordingStream struct {
	grpc.ServerStream
	sent any
}

func (s *recordingStream) SendMsg(m any) error { s.sent = m; return nil }

func (s *recordingStream) Send(any) error { return nil }

type sendingSotw struct{ *recordingStream }

func (s sendingSotw) Send(*discoveryv3.DiscoveryResponse) error { return nil }

func (s sendingSotw) Recv() (*discoveryv3.DiscoveryRequest, error) { return nil, nil }

type sendingDelta struct{ *recordingStream }

func (s sendingDelta) Send(*discoveryv3.DeltaDiscoveryResponse) error { return nil }

func (s sendingDelta) Recv() (*discoveryv3.DeltaDiscoveryRequest, error) { return nil, nil }

// A response must have exactly the bytes that gRPC's own codec produces for the same message.
func FuzzResponsesAreEncodedAsProtobufWould(f *testing.F) {
	f.Add(uint64(1), uint8(0), uint8(0), "1")
	f.Add(uint64(2), uint8(1), uint8(0), "2")
	f.Add(uint64(3), uint8(1), uint8(200), "")
	f.Add(uint64(4), uint8(7), uint8(3), "18446744073709551615")
	c := newCodec(DefaultMaxNames)
	f.Fuzz(func(t *testing.T, seed uint64, assignments, hosts uint8, nonce string) {
		p := randomPush(seed, assignments, hosts)
		sotw := &discoveryv3.DiscoveryResponse{VersionInfo: p.Version, TypeUrl: assignment.TypeURL, Nonce: nonce}
		delta := &discoveryv3.DeltaDiscoveryResponse{SystemVersionInfo: p.Version, TypeUrl: assignment.TypeURL, Nonce: nonce}
		out := new(recordingStream)
		must(t, sotwStream{sendingSotw{out}, &stream{server: new(Server), collected: p}}.Send(sotw))
		gotSotw := marshal(t, c, out.sent)
		must(t, deltaStream{sendingDelta{out}, &stream{server: new(Server), collected: p}}.Send(delta))
		gotDelta := marshal(t, c, out.sent)

		for _, a := range p.Assignments {
			b, err := proto.MarshalOptions{Deterministic: true}.Marshal(decodeAssignment(t, a))
			must(t, err)
			res := &anypb.Any{TypeUrl: assignment.TypeURL, Value: b}
			sotw.Resources = append(sotw.Resources, res)
			delta.Resources = append(delta.Resources, &discoveryv3.Resource{Name: a.Name, Version: a.Version(), Resource: res})
		}
		if _, err := proto.Marshal(sotw); err != nil { // The nonce is not UTF-8. Real nonces are numbers.
			t.Skip(err)
		}
		if want := marshal(t, c, sotw); !bytes.Equal(gotSotw, want) {
			t.Errorf("state of the world: sent %x\nwant %x", gotSotw, want)
		}
		if want := marshal(t, c, delta); !bytes.Equal(gotDelta, want) {
			t.Errorf("delta: sent %x\nwant %x", gotDelta, want)
		}
	})
}

// decodeAssignment decodes an assignment as a client would.
func decodeAssignment(t *testing.T, a *assignment.Assignment) *endpointv3.ClusterLoadAssignment {
	t.Helper()
	var resp discoveryv3.DeltaDiscoveryResponse
	must(t, proto.Unmarshal(a.Delta().Materialize(), &resp))
	var cla endpointv3.ClusterLoadAssignment
	must(t, resp.GetResources()[0].GetResource().UnmarshalTo(&cla))
	return &cla
}

func marshal(t *testing.T, c codec, v any) []byte {
	t.Helper()
	b, err := c.Marshal(v)
	must(t, err)
	return b.Materialize()
}

func TestEncodingAResponseDoesNotCopyTheAssignment(t *testing.T) {
	p := randomPush(1, 1, 200)
	shared := p.Assignments[0].Sotw()
	f := encodeResponse(p.Version, assignment.TypeURL, "1", shared)
	if &f[1].ReadOnlyData()[0] != &shared[0].ReadOnlyData()[0] {
		t.Error("the assignment was copied")
	}
	if allocs := testing.AllocsPerRun(100, func() { encodeResponse(p.Version, assignment.TypeURL, "1", shared) }); allocs > 8 {
		t.Errorf("encoding a response makes %.0f allocations, want at most 8", allocs)
	}
}
