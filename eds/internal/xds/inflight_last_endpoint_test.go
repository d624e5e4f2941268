package xds

import (
	"net/netip"
	"testing"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	loadstatsv3 "github.com/envoyproxy/go-control-plane/envoy/service/load_stats/v3"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/rollcall-fleet/rollcall/eds/internal/loadstats"
	"github.com/rollcall-fleet/rollcall/eds/internal/xds/resources"
	"github.com/rollcall-fleet/rollcall/fleet"
)

// Envoy reports requests only for endpoints in its assignment. If it has panic mode enabled, it would send requests to
// an unhealthy last endpoint, so that endpoint is removed at once.
func TestLoadReportsCannotProveTheLastEndpointIsIdleWhenPanicModeIsEnabled(t *testing.T) {
	for threshold, wantConfirmed := range map[string]bool{"0": true, "50": false, "": false} {
		s := serve(t, newServer(Options{}, resources.DefaultDepartureTimeout))
		app := &fleet.Member{
			ID: uuid.UUID{7}, Role: fleet.RoleUpstream, Service: "shop", Liveness: fleet.Alive,
			Endpoint: fleet.Endpoint{Health: fleet.Draining}, Probe: fleet.Probe{OnBehalf: true},
		}
		one := service("shop", hostA)
		one.Endpoints[0].ID = app.ID
		s.Update(settled(one))
		envoy := &corev3.Node{Id: "envoy-1"}
		if threshold != "" {
			metadata, err := structpb.NewStruct(map[string]any{"rollcall": map[string]any{"panic_threshold": map[string]int{"0": 0, "50": 50}[threshold]}})
			must(t, err)
			envoy.Metadata = metadata
		}
		c := openDeltaEDS(t, s.conn)
		c.send(&discoveryv3.DeltaDiscoveryRequest{Node: envoy, ResourceNamesSubscribe: []string{"shop"}})
		c.ack(next(t, c, "1", "shop: "+hostA))
		s.eventually(t, "acknowledged", acked("shop"))

		drained := settled(service("shop"))
		drained.Members = []*fleet.Member{app}
		s.Update(drained)
		r, err := c.recv()
		must(t, err)
		c.ack(r)
		if has := len(r.hosts["shop"]) > 0; has != wantConfirmed {
			t.Errorf("with a panic threshold of %q, the client has %v, want the endpoint kept only at 0",
				threshold, r.hosts["shop"])
		}
		stream, _ := openLoadStream(t, s, envoy)
		quiet := time.Now()
		for range 2 { // The first report may predate the drain.
			must(t, stream.Send(&loadstatsv3.LoadStatsRequest{ClusterStats: []*endpointv3.ClusterStats{loadOf("shop", "shop")}}))
		}
		s.awaitLoad(t, "shop", func(l loadstats.Loads) bool { return l.Clients == 1 })
		unconfirmed := s.UnconfirmedMachines(loadstats.DrainingEndpoint{Service: "shop", Addr: netip.MustParseAddrPort(hostA), ServedSince: quiet.Add(time.Minute), QuietSince: quiet})
		if (len(unconfirmed) == 0) != wantConfirmed {
			t.Errorf("with a panic threshold of %q, the unconfirmed machines are %v, want none only at 0",
				threshold, unconfirmed)
		}
	}
}
