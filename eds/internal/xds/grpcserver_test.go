package xds

import (
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

func TestWarningIsLoggedOnceThatXDSEnabledGRPCServersAreUnsupported(t *testing.T) {
	var log lines
	s := start(t, Options{Logger: log.logger()})
	s.Update(settled(service("web", hostA)))
	const never = "gRPC server will never accept connections"
	c := openADS(t, s.conn)
	ask := func(names ...string) {
		t.Helper()
		must(t, c.stream.Send(&discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "program", UserAgentName: "gRPC Go"}, TypeUrl: routing.ListenerURL, ResourceNames: names}))
	}
	ask("web", "web:80")
	expectResponse(t, sotwConfigClient{c}, routing.ListenerURL, "web web:80")
	if got := log.with(never); len(got) > 0 {
		t.Errorf("logged %q for a gRPC client, want a warning only for a gRPC server", got)
	}
	for range 2 { // The second request must not be logged.
		ask("web", "web:80", "grpc/server?xds.resource.listening_address=[::]:50051")
	}
	c.subscribe("web")
	next(t, c, "2", "web: "+hostA) // This response proves that both requests were handled.
	if got := log.with(never, "level=WARN", "node=program", "listening_address=[::]:50051"); len(got) != 1 {
		t.Errorf("%d log lines mention the gRPC server, want 1: %q", len(got), log.with(never))
	}
}
