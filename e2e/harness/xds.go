package harness

import (
	"context"
	"crypto/tls"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	endpointservicev3 "github.com/envoyproxy/go-control-plane/envoy/service/endpoint/v3"
	"github.com/envoyproxy/go-control-plane/pkg/resource/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/rollcall-fleet/rollcall/e2e/harness/must"
)

// OpenEDSStream opens a stream to the xDS port as an Envoy does. If config is nil, it uses no TLS.
func OpenEDSStream(
	ctx context.Context, t *testing.T, addr string, config *tls.Config,
) (endpointservicev3.EndpointDiscoveryService_StreamEndpointsClient, error) {
	t.Helper()
	transport := insecure.NewCredentials()
	if config != nil {
		transport = credentials.NewTLS(config)
	}
	conn := must.Get(grpc.NewClient(addr, grpc.WithTransportCredentials(transport)))(t)
	t.Cleanup(func() { _ = conn.Close() })
	return endpointservicev3.NewEndpointDiscoveryServiceClient(conn).StreamEndpoints(ctx)
}

// EDSRequest requests the endpoints of services.
func EDSRequest(names ...string) *discoveryv3.DiscoveryRequest {
	return &discoveryv3.DiscoveryRequest{Node: &corev3.Node{Id: "attacker"}, TypeUrl: resource.EndpointType, ResourceNames: names}
}
