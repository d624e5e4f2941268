package assignment

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/rollcall-fleet/rollcall/eds/internal/registry"
)

// The filter_metadata keys of an endpoint.
const (
	metadataLB       = "envoy.lb" // what subset load balancing selects by
	metadataRollcall = "rollcall" // {"id": the member's uuid}
)

// Endpoint is one endpoint of an assignment.
type Endpoint struct {
	*registry.Endpoint      // of a Snapshot: read-only
	Leaving            bool // served as unhealthy
	Unreached          bool // requests of the client to it fail: it is the last one to use
}

// Sift returns the endpoints that Envoy accepts, since it rejects a whole assignment for one
// bad endpoint. Each address is there once: of two entries Envoy (1.40) uses the first, and does not
// say so. The error names each endpoint that was left out, and why. Those that are
// unchanged since before, when they were good, are not checked again: reading 10,000 of
// them from memory is what takes long.
func Sift(s registry.Service, before []*registry.Endpoint) ([]*registry.Endpoint, error) {
	good := make([]*registry.Endpoint, 0, len(s.Endpoints))
	var errs []error
	var last *registry.Endpoint // the ones after it may have the same address
	for _, h := range s.Endpoints {
		if len(before) > 0 && before[0] == h {
			good, before, last = append(good, h), before[1:], h
			continue
		}
		if !h.Served || last != nil && last.Addr == h.Addr {
			continue
		}
		last = h
		for len(before) > 0 && before[0].Addr.Compare(h.Addr) < 0 {
			before = before[1:]
		}
		same := len(before) > 0 && before[0].SameForClients(h)
		if len(before) > 0 && before[0].Addr == h.Addr {
			before = before[1:]
		}
		if !same {
			if err := h.Check(); err != nil {
				errs = append(errs, fmt.Errorf("endpoint %s %s: %w", h.Addr, h.ID, err))
				continue
			}
		}
		good = append(good, h)
	}
	return good, errors.Join(errs...)
}

// Offers reports whether the served endpoints of a service are those before.
func Offers(s registry.Service, before []*registry.Endpoint) bool {
	for h := range s.EachServed() {
		if len(before) == 0 || !before[0].SameForClients(h) {
			return false
		}
		before = before[1:]
	}
	return len(before) == 0
}

// SameEndpoints reports whether two lists give the same assignment.
func SameEndpoints(a, b []*registry.Endpoint) bool {
	return slices.EqualFunc(a, b, (*registry.Endpoint).SameForClients)
}

// Staying returns endpoints as those of an assignment, none of which is leaving.
func Staying(endpoints []*registry.Endpoint) []Endpoint {
	out := make([]Endpoint, len(endpoints))
	for i, h := range endpoints {
		out[i] = Endpoint{Endpoint: h}
	}
	return out
}

func sameServed(a, b Endpoint) bool {
	return a.Leaving == b.Leaving && a.Unreached == b.Unreached && a.Endpoint.SameForClients(b.Endpoint)
}

func lbEndpoint(h Endpoint, keys Keys) *endpointv3.LbEndpoint {
	health := corev3.HealthStatus_HEALTHY
	if h.Leaving {
		health = corev3.HealthStatus_UNHEALTHY
	}
	return &endpointv3.LbEndpoint{
		HostIdentifier: &endpointv3.LbEndpoint_Endpoint{Endpoint: &endpointv3.Endpoint{
			Address: socket(h.Addr),
		}},
		HealthStatus:        health,
		Metadata:            metadata(h, keys),
		LoadBalancingWeight: wrapperspb.UInt32(h.Weight),
	}
}

func socket(addr netip.AddrPort) *corev3.Address {
	return &corev3.Address{Address: &corev3.Address_SocketAddress{SocketAddress: &corev3.SocketAddress{
		Address: addr.Addr().String(), PortSpecifier: &corev3.SocketAddress_PortValue{PortValue: uint32(addr.Port())},
	}}}
}

func metadata(h Endpoint, keys Keys) *corev3.Metadata {
	filters := make(map[string]*structpb.Struct)
	if !h.Leaving { // a request for its tags goes elsewhere: Envoy answers 503 where all that match are unhealthy
		lb := map[string]*structpb.Value{"canary": structpb.NewBoolValue(h.Canary)}
		for k, v := range h.Tags {
			lb[k] = structpb.NewStringValue(v)
		}
		keys.add(lb, h)
		filters[metadataLB] = &structpb.Struct{Fields: lb}
	}
	if h.ID != uuid.Nil {
		filters[metadataRollcall] = &structpb.Struct{Fields: map[string]*structpb.Value{"id": structpb.NewStringValue(h.ID.String())}}
	}
	return &corev3.Metadata{FilterMetadata: filters}
}
