// Logins fetches the routes from an EDS server as Envoy does. For each route to a service, it prints the login that the
// route requires as LOGIN/PATH, or "none".
//
// Usage: logins SERVER SERVICE CA CERTIFICATE KEY
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	authz "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	discovery "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
)

func main() {
	server, service, ca, cert, key := os.Args[1], os.Args[2], os.Args[3], os.Args[4], os.Args[5]
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(must(os.ReadFile(ca)))
	config := &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(cert, key))}}
	conn := must(grpc.NewClient(server, grpc.WithTransportCredentials(credentials.NewTLS(config))))
	defer conn.Close()

	for _, host := range fetchRoutes(conn).VirtualHosts {
		for _, r := range host.Routes {
			// Since 0.11.0, the cluster of a protected service has a name of its own.
			if cluster := r.GetRoute().GetCluster(); cluster == service || cluster == service+"/login" {
				fmt.Println(requiredLogin(r))
			}
		}
	}
}

func fetchRoutes(conn *grpc.ClientConn) *route.RouteConfiguration {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	stream := must(discovery.NewAggregatedDiscoveryServiceClient(conn).StreamAggregatedResources(ctx))
	exitOnError(stream.Send(&discovery.DiscoveryRequest{
		Node:          &core.Node{Id: "logins", Cluster: "c", UserAgentName: "envoy"},
		TypeUrl:       "type.googleapis.com/envoy.config.route.v3.RouteConfiguration",
		ResourceNames: []string{"rollcall"},
	}))
	resources := must(stream.Recv()).Resources
	if len(resources) != 1 {
		log.Fatalf("got %d route configurations, want 1", len(resources))
	}
	var routes route.RouteConfiguration
	exitOnError(resources[0].UnmarshalTo(&routes))
	return &routes
}

func requiredLogin(r *route.Route) string {
	for _, config := range r.TypedPerFilterConfig {
		var login authz.ExtAuthzPerRoute
		if config.MessageIs(&login) {
			exitOnError(config.UnmarshalTo(&login))
			check := login.GetCheckSettings().GetHttpService()
			return check.GetServerUri().GetCluster() + check.GetPathOverride()
		}
	}
	return "none"
}

func must[T any](v T, err error) T {
	exitOnError(err)
	return v
}

func exitOnError(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
