package xds

import (
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// grpc-java ignores an assignment without endpoints.
func TestGRPCJavaClientReceivesAPlaceholderEndpointForAnEmptyService(t *testing.T) {
	s := start(t, Options{})
	s.Update(settled(service("web")))
	c := sotwConfigClient{openADS(t, s.conn)}
	must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "program", UserAgentName: "gRPC Java"}, TypeUrl: routing.ListenerURL, ResourceNames: []string{"web"}}))
	expectResponse(t, c, routing.ListenerURL, "web")
	c.subscribe("web")
	next(t, c, "2", "web: 127.0.0.1:0")
}
