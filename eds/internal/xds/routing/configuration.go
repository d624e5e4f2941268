package routing

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/rollcall-fleet/rollcall/internal/envoyconfig"
)

// RoutesName is the name of the only RouteConfiguration that contains routes. Users' own listeners may subscribe to it.
const RoutesName = envoyconfig.RoutesName

const fieldVirtualHosts protowire.Number = 2 // In RouteConfiguration.

// RoutesOf combines virtual hosts, such as those in Table.Hosts, into the RouteConfiguration named RoutesName. The
// result has the same version as hosts.
func RoutesOf(hosts Set) Set {
	head := new(builder).encode(&routev3.RouteConfiguration{Name: RoutesName, IgnorePortInHostMatching: true})
	size := len(head)
	for _, h := range hosts.Resources {
		size += len(h.host) + 2*protowire.SizeVarint(uint64(len(h.host)))
	}
	b := append(make([]byte, 0, size), head...)
	for _, h := range hosts.Resources {
		b = appendBytes(b, fieldVirtualHosts, h.host)
	}
	return SetOf([]*Resource{newResource(RoutesURL, RoutesName, hosts.Version, b)})
}

// EmptyRoutes returns an empty RouteConfiguration for a listener that subscribes to an unknown name. Once Envoy has
// received it, the listener opens and responds with 404.
func EmptyRoutes(name string) *Resource {
	b := new(builder).encode(&routev3.RouteConfiguration{Name: name})
	return newResource(RoutesURL, name, versionOf(0, b), b)
}

// newResource returns the resource for an encoding of h. A virtual host is never sent by itself, only as part of the
// result of RoutesOf.
func (h *virtualHost) newResource(message []byte) *Resource {
	version := h.targets.mark.addTo(versionOf(len(h.rules), message))
	return &Resource{Name: h.name, Version: version, host: message}
}
