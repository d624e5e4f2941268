package envoy

import (
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

const staticConnectTimeout = time.Second

// DefaultChallenges is the default value of HTTPS.Challenges: the address at which certbot or lego responds to ACME
// challenges.
const DefaultChallenges = "127.0.0.1:8402"

// redirectListener returns the listener that redirects HTTP to HTTPS. It forwards ACME challenges instead, because a CA
// sends those over HTTP before any certificate exists.
func (b *builder) redirectListener() *listenerv3.Listener {
	settings := b.listenerSettings(b.HTTPS.Redirect)
	settings.GRPCWeb = false // No request on this listener reaches a service.
	return b.Builder.Listener(envoyconfig.Listener{
		Name:             "http",
		Address:          b.HTTPS.Redirect,
		ListenerSettings: settings,
		Public:           true,
		Routes: &routev3.RouteConfiguration{
			Name: "redirect",
			VirtualHosts: []*routev3.VirtualHost{{Name: "all", Domains: []string{"*"}, Routes: []*routev3.Route{
				envoyconfig.ChallengeRoute(), redirectRouteWithPort(uint32(b.Options.Listener.Port())), redirectRoute(),
			}}},
		},
	})
}

// redirectRoute redirects to HTTPS with status 308, which preserves the request's method and body.
func redirectRoute() *routev3.Route {
	route := envoyconfig.Route("")
	route.Action = &routev3.Route_Redirect{Redirect: &routev3.RedirectAction{
		SchemeRewriteSpecifier: &routev3.RedirectAction_HttpsRedirect{HttpsRedirect: true},
		ResponseCode:           routev3.RedirectAction_PERMANENT_REDIRECT,
	}}
	return route
}

// redirectRouteWithPort redirects requests whose Host header includes a port to httpsPort, the port of the HTTPS
// listener. Such a caller connects to Envoy's ports directly. A caller that gives no port uses 80 and 443, which may be
// forwarded to any of Envoy's ports, so its redirect must not name a port.
func redirectRouteWithPort(httpsPort uint32) *routev3.Route {
	route := redirectRoute()
	route.GetRedirect().PortRedirect = httpsPort
	route.Match.Headers = []*routev3.HeaderMatcher{
		envoyconfig.HeaderMatcher(":authority", envoyconfig.RegexMatcher(".*:[0-9]+")),
	}
	return route
}

// acmeCluster returns the cluster for the process that responds to ACME challenges.
func (b *builder) acmeCluster() *clusterv3.Cluster {
	if b.HTTPS.ChallengesSocket != "" {
		return staticCluster(envoyconfig.ChallengeCluster, unixAddress(b.HTTPS.ChallengesSocket))
	}
	return staticCluster(envoyconfig.ChallengeCluster, socketAddress(b.HTTPS.Challenges))
}

// staticCluster returns a cluster with one endpoint.
func staticCluster(name string, address *corev3.Address) *clusterv3.Cluster {
	return &clusterv3.Cluster{
		Name:                 name,
		ClusterDiscoveryType: &clusterv3.Cluster_Type{Type: clusterv3.Cluster_STATIC},
		ConnectTimeout:       durationpb.New(staticConnectTimeout),
		LoadAssignment: &endpointv3.ClusterLoadAssignment{ClusterName: name,
			Endpoints: []*endpointv3.LocalityLbEndpoints{{
				LbEndpoints: []*endpointv3.LbEndpoint{
					{HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{Address: address}}},
				},
			}}},
	}
}
