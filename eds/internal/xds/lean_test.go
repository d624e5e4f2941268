package xds

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/assignment"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/ledger"
)

// nodeUsing returns a node that declares the given endpoint metadata keys, or declares nothing if they are nil.
func nodeUsing(t *testing.T, keys []any) *corev3.Node {
	n := &corev3.Node{Id: "envoy-1"}
	if keys != nil {
		metadata, err := structpb.NewStruct(map[string]any{"rollcall": map[string]any{"panic_threshold": 0, "endpoint_metadata": keys}})
		must(t, err)
		n.Metadata = metadata
	}
	return n
}

// tagged returns an assignment whose only endpoint has two tags.
func tagged(weight uint32) *assignment.Assignment {
	s := service("web", hostA)
	s.Endpoints[0].Weight, s.Endpoints[0].Tags = weight, map[string]string{"stage": "prod", "version": "2"}
	return assignment.New("web", assignment.WrapEndpoints(s.Endpoints), nil)
}

func (s *Server) publishAssignment(a *assignment.Assignment) {
	web := service("web")
	for _, e := range a.Endpoints {
		web.Endpoints = append(web.Endpoints, e.Endpoint)
	}
	s.Update(settled(web))
}

func TestClientReceivesTheEndpointMetadataKeysThatItRequests(t *testing.T) {
	for name, tt := range map[string]struct {
		opts Options
		keys []any // Nil if the node declares no keys.
		want map[string]any
	}{
		"no declaration":           {Options{}, nil, map[string]any{"canary": false, "stage": "prod", "version": "2"}},
		"none":                     {Options{}, []any{}, nil},
		"one tag":                  {Options{}, []any{"version"}, map[string]any{"version": "2"}},
		"one tag and a subset key": {Options{Subsets: [][]string{{"stage"}}}, []any{"version"}, map[string]any{"stage": "prod", "version": "2"}},
		"lean by default":          {Options{Lean: true, Subsets: [][]string{{"stage"}}}, nil, map[string]any{"stage": "prod"}},
		"lean by default, one tag": {Options{Lean: true}, []any{"version"}, map[string]any{"version": "2"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t, tt.opts)
			s.publishAssignment(tagged(1))
			check := func(who string, cla *endpointv3.ClusterLoadAssignment) {
				t.Helper()
				got := cla.GetEndpoints()[0].GetLbEndpoints()[0].GetMetadata().GetFilterMetadata()["envoy.lb"].AsMap()
				if !maps.Equal(got, tt.want) {
					t.Errorf("%s has %v, want %v", who, got, tt.want)
				}
			}
			c := openADS(t, s.conn)
			c.send(&discoveryv3.DiscoveryRequest{Node: nodeUsing(t, tt.keys), ResourceNames: []string{"web"}})
			r, err := c.stream.Recv()
			must(t, err)
			var cla endpointv3.ClusterLoadAssignment
			must(t, r.GetResources()[0].UnmarshalTo(&cla))
			check("a stream", &cla)
			said, err := json.Marshal(map[string]any{"listen": []string{"127.0.0.1:80"}, "endpoint_metadata": tt.keys})
			must(t, err)
			metadata := fmt.Sprintf(`{"other":[1],"rollcall":%s}`, said)
			for range 2 { // The second poll comes from the cache of decoded polls.
				_, clas := decodeV3(t, post(s.ServeRESTv3, `{"node":{"id":"envoy-1","metadata":`+metadata+`},"resource_names":["web"]}`))
				check("a poll", clas[0])
			}
		})
	}
}

// Otherwise, every Envoy would parse all endpoints of all services again whenever an EDS server restarts.
func TestEndpointsAreNotResentWhenAClientMovesToAServerThatFiltersMetadata(t *testing.T) {
	for name, tt := range map[string]struct {
		old, new Options
		keys     []any
		again    bool // Whether the old server resends the endpoints when the client returns.
	}{
		"an older server sends all metadata": {Options{}, Options{}, []any{}, false},
		// The client may need the omitted metadata.
		"the new server is lean by default": {Options{}, Options{Lean: true}, nil, true},
		"the new server omits a subset key": {Options{Lean: true, Subsets: [][]string{{"stage"}}}, Options{Lean: true}, nil, true},
	} {
		t.Run(name, func(t *testing.T) {
			old, now := start(t, tt.old), start(t, tt.new)
			connect := func(s *runningServer, has string) *deltaClient {
				c := openDeltaADS(t, s.conn)
				c.send(&discoveryv3.DeltaDiscoveryRequest{
					Node: nodeUsing(t, tt.keys), ResourceNamesSubscribe: []string{"web"}, InitialResourceVersions: map[string]string{"web": has},
				})
				return c
			}
			old.publishAssignment(tagged(1))
			now.publishAssignment(tagged(1))
			whole := tagged(1).Version()
			c := connect(now, whole)
			if code := post(now.ServeRESTv3, pollBody(whole, "web")).Code; code != http.StatusNotModified {
				t.Errorf("a poll with the current version got status %d, want 304", code)
			}
			now.publishAssignment(tagged(2)) // This must be the first version that the client receives.
			r := next(t, c, "1", "web: "+hostA)
			has := strings.TrimPrefix(r.items[0], "web@")
			old.publishAssignment(tagged(2))
			c = connect(old, has)
			if !tt.again {
				old.publishAssignment(tagged(3))
			}
			if r = next(t, c, "1", "web: "+hostA); !tt.again && r.items[0] == "web@"+tagged(2).Version() {
				t.Error("the old server resent the version that the client already has")
			}
		})
	}
}

func TestClientReceivesAllMetadataWhenTooManyDistinctFiltersExist(t *testing.T) {
	f := newMetadataFilters(Options{})
	for i := range 2 * maxMetadataFilters {
		u := f.forNode(nodeUsing(t, []any{fmt.Sprint("tag-", i)}))
		if all := u == (assignment.MetadataFilter{}); all != (i >= maxMetadataFilters) {
			t.Errorf("client %d receives all metadata: %t, want true only beyond the limit", i, all)
		}
	}
	if f.forNode(nodeUsing(t, []any{"tag-0"})) == (assignment.MetadataFilter{}) {
		t.Error("an existing filter was not reused after the limit was reached")
	}
}

// An Envoy reads all endpoints again with each response.
func TestEndpointAdditionsAreCoalescedWhenAClientAcknowledgesALargeResponseSlowly(t *testing.T) {
	// attempt returns the number of endpoints in the next response, and the time from the ACK to the last update.
	attempt := func(transport string) (int, time.Duration) {
		s := start(t, Options{})
		c := transports[transport](t, s.conn)
		s.Update(settled(largeService(1_000, 1)))
		c.subscribe("crowd")
		r, err := c.recv()
		must(t, err)
		time.Sleep(time.Second / 3) // A slow ACK makes the server hold back the next response for a second.
		ackedAt := time.Now()
		c.ack(r)
		s.eventually(t, "acknowledged", acked("crowd"))
		for n := range 5 {
			s.Update(settled(largeService(1_001+n, 1)))
			time.Sleep(time.Millisecond) // The updates are spaced so that they could be sent separately.
		}
		took := time.Since(ackedAt)
		r, err = c.recv()
		must(t, err)
		return len(r.hosts["crowd"]), took
	}
	for _, transport := range []string{ledger.TransportEDS, ledger.TransportDeltaADS} {
		got, took := attempt(transport)
		// On a busy machine the updates can outlast that second, and the attempt then shows nothing.
		for deadline := time.Now().Add(patience); got != 1_005 && took > time.Second/2 && time.Now().Before(deadline); {
			got, took = attempt(transport)
		}
		if got != 1_005 {
			t.Errorf("over %s, the client received %d endpoints, want 1005; the updates took %s", transport, got, took)
		}
	}
}
