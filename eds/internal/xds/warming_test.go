package xds

import (
	"strings"
	"testing"

	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"

	"github.com/rollcall-fleet/rollcall/eds/internal/xds/routing"
)

// Over delta xDS, Envoy does not request the endpoints of a changed cluster again, but the cluster keeps warming until
// they arrive.
func TestDeltaResendsEndpointsAfterTheirClusterChanges(t *testing.T) {
	s := start(t, Options{})
	shop, cart := service("shop", hostA), service("cart", hostB)
	s.Update(settled(cart, shop))
	c := deltaConfigClient{openDeltaADS(t, s.conn)}
	c.ask(routing.ClusterURL)
	clusters := expectResponse(t, c, routing.ClusterURL, "cart shop")
	c.answer(clusters, "")
	c.subscribe("cart", "shop")
	endpoints := next(t, c, "2", "cart: "+hostB, "shop: "+hostA)
	c.ack(endpoints)
	s.eventually(t, "acknowledged", acked("shop"))
	shop.Policy = "random"
	s.Update(settled(cart, shop))
	c.answer(expectResponse(t, c, routing.ClusterURL, "shop"), "")
	c.ack(next(t, c, "4", "shop: "+hostA))

	again := deltaConfigClient{openDeltaADS(t, s.conn)} // The client reconnects with outdated clusters.
	versions := make(map[string]string)
	for _, r := range s.feed.currentTable().Clusters.Resources {
		versions[r.Name] = r.Version
	}
	versions["cart"], versions["shop"] = "1-1-0000000000000000", "1-1-0000000000000000"
	must(t, again.stream.Send(&discoveryv3.DeltaDiscoveryRequest{Node: node, TypeUrl: routing.ClusterURL, InitialResourceVersions: versions}))
	again.answer(expectResponse(t, again, routing.ClusterURL, "cart shop"), "")
	shop.Policy = "maglev"
	s.Update(settled(cart, shop))
	expectResponse(t, again, routing.ClusterURL, "shop")
	held := make(map[string]string)
	for _, item := range endpoints.items {
		name, version, _ := strings.Cut(item, "@")
		held[name] = version
	}
	again.send(&discoveryv3.DeltaDiscoveryRequest{ResourceNamesSubscribe: []string{"cart", "shop"}, InitialResourceVersions: held})
	next(t, again, "3", "cart: "+hostB, "shop: "+hostA)
}
