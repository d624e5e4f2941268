package routing

import (
	"net/netip"
	"strconv"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"

	"github.com/rollcall-fleet/rollcall/fleet"
	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// Listeners returns listeners for the given addresses. They take their routes from RoutesName, and let requests select
// endpoints on the tags in subsets. Their content depends only on the arguments, because Envoy drains the connections
// of a listener whenever it changes.
func Listeners(addrs []netip.AddrPort, settings envoyconfig.ListenerSettings, subsets [][]string) (Set, error) {
	var bld builder
	list := make([]*Resource, 0, len(addrs))
	for _, addr := range addrs {
		l := envoyconfig.Listener{Name: addr.String(), Address: addr, ListenerSettings: settings, Subsets: subsets}
		list = append(list, bld.listenerResource(l.Name, bld.Listener(l)))
	}
	return SetOf(list), bld.err()
}

// APIListeners returns the listeners for proxyless gRPC clients, which request them before anything else. Each listener
// is named after a channel's target, as in "xds:///payments" or "xds:///payments:80", and routes all calls to that
// service's cluster. Listeners that are in previousResult are reused.
func APIListeners(targets []string, previousResult Set) Set {
	var bld builder
	list := make([]*Resource, 0, len(targets))
	for _, target := range targets {
		service := target
		if i := strings.LastIndexByte(target, ':'); i > 0 {
			if _, err := strconv.ParseUint(target[i+1:], 10, 16); err == nil {
				service = target[:i]
			}
		}
		if fleet.CheckService(service) != nil {
			continue
		}
		if i, ok := previousResult.search(target); ok {
			list = append(list, previousResult.Resources[i])
			continue
		}
		list = append(list, bld.listenerResource(target, bld.apiListener(target, service)))
	}
	return SetOf(list)
}

func (bld *builder) apiListener(target, service string) *listenerv3.Listener {
	manager := bld.BareConnectionManager()
	route := envoyconfig.Route(service)
	route.Match = &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: ""}}
	manager.RouteSpecifier = &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: &routev3.RouteConfiguration{
		Name: target, VirtualHosts: []*routev3.VirtualHost{
			{Name: service, Domains: []string{"*"}, Routes: []*routev3.Route{route}},
		},
	}}
	return &listenerv3.Listener{Name: target, ApiListener: &listenerv3.ApiListener{ApiListener: bld.Any(manager)}}
}

func (bld *builder) listenerResource(name string, l *listenerv3.Listener) *Resource {
	b := bld.encode(l)
	return newResource(ListenerURL, name, versionOf(0, b), b)
}
